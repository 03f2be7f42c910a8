# Any number of machines with random host names and temporary disks, all with this file.
# The DNS name in `join` resolves to all running machines.
version: 2
cluster:
  name: prod
  size: 3
  join: [twgd.internal:7481]
  secret: "${file:/etc/twgd/secret}"
  backup: {to: "s3://bucket/backup?region=eu-central-1", restore: sealed}
streams:
  - name: orders
    source: {kafka: {brokers: [kafka:9092], topics: [orders], group: twgd-orders}}
    raw: {to: "s3://bucket/raw?region=eu-central-1"}
    audit: {time_share: 0.8}
    sinks:
      - {name: lake, parquet: {to: "s3://bucket/lake?region=eu-central-1"}}
