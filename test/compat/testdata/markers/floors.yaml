# One of the deployments whose data markers.zip holds. Every release from 0.6.0 on must accept this file.
version: 2
node: {id: node-0, data_dir: "${STATE}/node-floors", http: "${HTTP}", shutdown_grace: 2m}
streams:
  - name: floors
    source: {kafka: {brokers: ["${BROKER}"], partitions: {floors: [0]}}}
    raw: {to: "file://${STATE}/raw"}
    decode: {value: {format: json, columns: {id: bigint, name: text, email: text, qty: "${QTY:-bigint}"}}}
    sinks:
      - {name: delta, delta: {to: "file://${STATE}/delta/floors", retain: "${RETAIN_ROWS:-0s}"}}
      - {name: iceberg, iceberg: {catalog: {uri: "${CATALOG}"}, table: sales.floors, retain: "${RETAIN_ROWS:-0s}"}}
      - {name: db, postgres: {dsn: "${DSN}", table: floors, rows: typed, retain: "${RETAIN_ROWS:-0s}"}}
