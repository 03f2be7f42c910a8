# Three nodes with the same file. Node ids default to the host names.
version: 2
cluster:
  name: prod
  size: 3
  join: [twgd-1:7481, twgd-2:7481, twgd-3:7481]
  secret: "${file:/etc/twgd/secret}"
  backup: {to: "s3://bucket/backup?region=eu-central-1"}
streams:
  - name: orders
    source: {kafka: {brokers: [kafka:9092], topics: [orders], group: twgd-orders}}
    raw: {to: "s3://bucket/raw?region=eu-central-1"}
    audit: {time_share: 0.8}
    sinks:
      - {name: lake, parquet: {to: "s3://bucket/lake?region=eu-central-1"}}
