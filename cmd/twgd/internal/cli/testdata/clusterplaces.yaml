node: {id: n1}
cluster: {name: orders, size: 1, voter_budget: half, backup: {to: "s3://bucket/raw"}}
streams:
  - name: orders
    source: {kafka: {brokers: [k:1], topics: [a], group: g}}
    raw: {to: "s3://bucket/raw"}
