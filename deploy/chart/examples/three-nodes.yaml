# Three nodes (tolerates one failure), with raw and Parquet in a bucket and SASL for Kafka.
version: 2
replicas: 3
cluster:
  size: 3
  secretName: twgd-cluster
  config: {backup: {to: "s3://bucket/twgd?region=eu-central-1"}}
sharedQuarantine: true
node: {http_password: "${file:/etc/twgd/secrets/twgd-http/password}"}
networkPolicy: {enabled: true}
streams:
  orders:
    source:
      kafka:
        brokers: [kafka:9093]
        topics: [orders]
        group: twgd-orders
        tls: {enabled: true}
        sasl: {mechanism: SCRAM-SHA-512, username: twgd, password: "${file:/etc/twgd/secrets/twgd-kafka/password}"}
    raw: {to: "s3://bucket/raw?region=eu-central-1"}
    rollback: wait
    audit: {time_share: 0.8}
    sinks:
      - {name: lake, heartbeat: 1h, parquet: {to: "s3://bucket/lake?region=eu-central-1"}}
secrets: [twgd-http, twgd-kafka]
envFrom:
  - {secretRef: {name: twgd-s3}} # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
