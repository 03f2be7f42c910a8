# One of the deployments whose data markers.zip holds. Every release from 0.6.0 on must accept this file.
version: 2
node: {id: node-0, data_dir: "${STATE}/node-without_raw", http: "${HTTP}", shutdown_grace: 2m}
streams:
  - name: without_raw_lake
    source: {kafka: {brokers: ["${BROKER}"], partitions: {without_raw: [0]}}}
    state: {to: "file://${STATE}/state"}
    decode: {value: {format: json, columns: {id: bigint, name: text, email: text, qty: bigint}}}
    sinks:
      - {name: lake, parquet: {to: "file://${STATE}/lake", rows: typed}}
  - name: without_raw_delta
    source: {kafka: {brokers: ["${BROKER}"], partitions: {without_raw: [0]}}}
    state: {to: "file://${STATE}/state"}
    decode: {value: {format: json, columns: {id: bigint, name: text, email: text, qty: bigint}}}
    sinks:
      - {name: delta, delta: {to: "file://${STATE}/delta/without_raw_delta"}}
