# One of the deployments whose data markers.zip holds. Every release from 0.6.0 on must accept this file.
version: 2
node: {id: node-0, data_dir: "${STATE}/node-masks", http: "${HTTP}", shutdown_grace: 2m}
streams:
  - name: masked
    source: {kafka: {brokers: ["${BROKER}"], partitions: {masks: [0]}}}
    raw: {to: "file://${STATE}/raw", retain: "${RETAIN:-0s}"}
    decode: {value: {format: json, columns: {id: bigint, name: text, email: text, qty: bigint}}}
    tables:
      - name: clean
        sql: select * replace (${EMAIL:-email} as email, ${NAME:-name} as name) from masked
    sinks:
      - {name: lake, from: clean, parquet: {to: "file://${STATE}/lake", rows: typed}}
      - {name: delta, from: clean, delta: {to: "file://${STATE}/delta/masked"}}
      - {name: iceberg, from: clean, iceberg: {catalog: {uri: "${CATALOG}"}, table: sales.masked}}
      - {name: db, from: clean, postgres: {dsn: "${DSN}", table: masked, rows: typed}}
  - name: partial
    source: {kafka: {brokers: ["${BROKER}"], partitions: {masks: [0]}}}
    raw: {to: "file://${STATE}/raw", retain: "${RETAIN:-0s}"}
    decode: {value: {format: json, columns: {id: bigint, name: text, email: text, qty: bigint}}}
    tables:
      - name: clean
        sql: select * replace (${EMAIL:-email} as email) from partial
    sinks:
      - {name: lake, from: clean, parquet: {to: "file://${STATE}/lake", rows: typed}}
  - name: interrupted
    source: {kafka: {brokers: ["${BROKER}"], partitions: {masks: [0]}}}
    raw: {to: "file://${STATE}/raw", retain: "${RETAIN:-0s}"}
    decode: {value: {format: json, columns: {id: bigint, name: text, email: text, qty: bigint}}}
    tables:
      - name: clean
        sql: select * replace (${EMAIL:-email} as email) from interrupted
    sinks:
      - {name: db, from: clean, postgres: {dsn: "${DSN}", table: interrupted, rows: typed}}
