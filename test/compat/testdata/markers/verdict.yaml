# One of the deployments whose data markers.zip holds. Every release from 0.6.0 on must accept this file.
version: 2
node: {id: node-0, data_dir: "${STATE}/node-verdict", http: "${HTTP}", shutdown_grace: 2m}
streams:
  - name: verdict
    source: {kafka: {brokers: ["${BROKER}"], partitions: {verdict: [0]}}}
    raw: {to: "file://${STATE}/raw"}
    decode: {value: {format: json, columns: {id: bigint, name: text, email: text, qty: bigint}}}
    audit: {every: never} # so that a node can only show the stored verdict
    sinks:
      - {name: lake, heartbeat: 1m, parquet: {to: "file://${STATE}/lake", rows: typed}}
      - {name: db, heartbeat: 1m, postgres: {dsn: "${DSN}", table: verdict, rows: typed}}
