# Five nodes (tolerates two failures), plus recovery nodes that scale with the sink backlog.
version: 2
replicas: 5
cluster:
  size: 5
  secretName: twgd-cluster
  config: {backup: {to: "s3://bucket/twgd?region=eu-central-1"}}
sharedQuarantine: true
node: {http_password: "${file:/etc/twgd/secrets/twgd-http/password}"}
networkPolicy:
  enabled: true
  ingress: # for Prometheus
    - from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
      ports: [{port: 7480}]
streams:
  orders:
    source: {kafka: {brokers: [kafka:9092], topics: [orders], group: twgd-orders}}
    raw: {to: "s3://bucket/raw?region=eu-central-1"}
    rollback: wait
    audit: {time_share: 0.4} # the streams share 80% of one core
    sinks:
      - {name: lake, heartbeat: 1h, parquet: {to: "s3://bucket/lake?region=eu-central-1"}}
      - {name: db, heartbeat: 1h, postgres: {dsn: "${PG_DSN}", table: orders}}
  clicks:
    source: {kafka: {brokers: [kafka:9092], topics: [clicks], group: twgd-clicks}}
    raw: {to: "s3://bucket/raw?region=eu-central-1"}
    rollback: wait
    audit: {time_share: 0.4} # the streams share 80% of one core
    sinks:
      - {name: lake, heartbeat: 1h, parquet: {to: "s3://bucket/lake?region=eu-central-1"}}
serviceAccount: {name: twgd} # its IAM role grants access to the bucket
secrets: [twgd-http]
env:
  - {name: PG_DSN, valueFrom: {secretKeyRef: {name: twgd-db, key: dsn}}}
recovery: {enabled: true, keda: {enabled: true}}
podMonitor:
  enabled: true
  endpoint:
    basicAuth: {username: {name: twgd-http, key: username}, password: {name: twgd-http, key: password}}
