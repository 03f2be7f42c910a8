# The deployment whose data unfinished.zip holds. Every release from 0.4.0 on must accept this file.
version: 2
node: {id: node-0, data_dir: "${STATE}/node", http: "${HTTP}", shutdown_grace: 2m}
streams:
  - name: audited
    source: &inbox {files: {from: "file://${STATE}/inbox", topic: files, shards: 1, settle: 200ms}}
    raw: &raw {to: "file://${STATE}/raw"}
    sinks:
      - {name: lake, parquet: {to: "file://${STATE}/audited", rows: typed, metadata: offset}}
      - {name: db, postgres: {dsn: "${DSN}", table: audited, rows: typed, metadata: offset}}
      - {name: delta, delta: {to: "file://${STATE}/delta/audited", metadata: offset}}
      - {name: iceberg, iceberg: {catalog: {uri: "${CATALOG}"}, table: sales.audited, metadata: offset}}
  - name: retyped
    source: *inbox
    raw: *raw
    decode: &edited {value: {format: json, columns: {id: bigint, name: text, qty: "${QTY_TYPE}"}}}
    sinks:
      - {name: db, postgres: {dsn: "${DSN}", table: retyped, rows: typed}}
  - name: replaced
    source: *inbox
    raw: *raw
    sinks:
      - {name: db, postgres: {dsn: "${DSN}", table: replaced, rows: typed, metadata: "${METADATA}"}}
  - name: killed
    source: *inbox
    raw: *raw
    decode: *edited
    sinks:
      - {name: delta, delta: {to: "file://${STATE}/delta/edited"}}
      - {name: lake, parquet: {to: "file://${STATE}/edited", rows: typed}}
  - name: shop
    source: {postgres: {dsn: "${SHOP}", slot: twgd, publication: twgd, migrations: follow, copy_mode: replace, copy_connections: 1}}
    raw: *raw
    sinks:
      - {name: db, postgres: {dsn: "${DSN}", table: replica, rows: typed, keep: latest, metadata: offset}}
      - {name: delta, delta: {to: "file://${STATE}/delta/replica", keep: latest, metadata: offset}}
      - {name: history, delta: {to: "file://${STATE}/delta/history", metadata: offset}}
