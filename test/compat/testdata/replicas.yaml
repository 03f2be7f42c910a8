# The deployment whose data replicas.zip holds. Every release from 0.3.0 on must accept this file.
version: 2
node: {id: node-0, data_dir: "${STATE}/node", http: "${HTTP}", shutdown_grace: 2m}
streams:
  - name: shop
    source: {postgres: {dsn: "${SHOP}", slot: twgd, publication: twgd}}
    raw: &raw {to: "file://${STATE}/raw"}
    sinks:
      - {name: db, postgres: {dsn: "${DSN}", table: replica, rows: typed, keep: latest}}
      - {name: delta, delta: {to: "file://${STATE}/delta/replica", keep: latest}}
      - {name: iceberg, iceberg: {catalog: {uri: "${CATALOG}"}, table: sales.replica, keep: latest}}
      - {name: history, delta: {to: "file://${STATE}/delta/history"}}
      #added - {name: added, delta: {to: "file://${STATE}/delta/added", keep: latest}}
  - name: files
    source: {files: {from: "file://${STATE}/inbox", topic: files, shards: 1, settle: 200ms}}
    raw: *raw
    lookups:
      - {name: labels, file: "${STATE}/labels.csv", key: [region]}
    tables:
      - name: labeled
        sql: select f.id, f.name || ' ' || l.label as name from files as f join labels as l on l.region = f.region
    sinks:
      - {name: lake, parquet: {to: "file://${STATE}/lake", rows: typed}}
      - {name: arrow, files: {to: "file://${STATE}/arrow", format: arrow, rows: typed}}
      - {name: avro, files: {to: "file://${STATE}/avro", format: avro, rows: typed}}
      - {name: ndjson, files: {to: "file://${STATE}/ndjson", format: ndjson, compression: gzip, rows: typed, partition_by: day}}
      - {name: delta, delta: {to: "file://${STATE}/delta/files", partition_by: [region]}}
      - {name: labeled, from: labeled, delta: {to: "file://${STATE}/delta/labeled"}}
      - {name: kafka, from: labeled, kafka: {brokers: ["${BROKER}"], topic: labeled}}
