# One of the deployments whose data markers.zip holds. Every release from 0.6.0 on must accept this file.
version: 2
node: {id: node-0, data_dir: "${STATE}/node-gaps", http: "${HTTP}", shutdown_grace: 2m}
streams:
  - name: lossy
    source: {kafka: {brokers: ["${BROKER}"], partitions: {gaps: [0]}}}
    raw: {to: "file://${STATE}/raw"}
    decode: {value: {format: json, columns: {id: bigint, name: text, email: text, qty: bigint}}}
    sinks:
      - {name: db, postgres: {dsn: "${DSN}", table: lossy, rows: typed}}
