# One of the deployments whose data markers.zip holds. Every release from 0.6.0 on must accept this file.
version: 2
node: {id: node-0, data_dir: "${STATE}/node-overtaken", http: "${HTTP}", shutdown_grace: 2m}
streams:
  - name: overtaken
    source: {kafka: {brokers: ["${BROKER}"], partitions: {overtaken: [0]}}}
    raw: {to: "file://${STATE}/raw", retain_at_most: "${RETAIN:-0s}"}
    decode: {value: {format: json, columns: {id: bigint, name: text, email: text, qty: bigint}}}
    sinks:
      - {name: live, deadline: 1s, postgres: {dsn: "${DSN}", table: overtaken_live, rows: typed, batch: {age: 200ms}}}
      - {name: paused, deadline: 1s, postgres: {dsn: "${DSN}", table: overtaken_paused, rows: typed, batch: {age: 200ms}}}
