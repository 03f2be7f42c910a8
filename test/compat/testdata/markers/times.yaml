# One of the deployments whose data markers.zip holds. Every release from 0.6.0 on must accept this file.
version: 2
node: {id: node-0, data_dir: "${STATE}/node-times", http: "${HTTP}", shutdown_grace: 2m}
streams:
  - name: times
    source: {kafka: {brokers: ["${BROKER}"], partitions: {times: [0]}}}
    raw: {to: "file://${STATE}/raw"}
    decode: {value: {format: json, columns: {id: bigint, name: text, email: text, qty: bigint}}}
    sinks:
      - {name: lake, heartbeat: 1m, parquet: {to: "file://${STATE}/lake", rows: typed}}
      - {name: delta, heartbeat: 1m, delta: {to: "file://${STATE}/delta/times"}}
      - {name: iceberg, heartbeat: 1m, iceberg: {catalog: {uri: "${CATALOG}"}, table: sales.times}}
      - {name: db, heartbeat: 1m, postgres: {dsn: "${DSN}", table: times, rows: typed}}
