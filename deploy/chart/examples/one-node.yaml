# A standalone node. Raw is stored on its volume, so that volume must be replicated.
version: 2
replicas: 1
cluster: {size: 0}
storage: {size: 100Gi}
node: {http_password: "${file:/etc/twgd/secrets/twgd-http/password}"}
networkPolicy: {enabled: true}
streams:
  orders:
    source: {kafka: {brokers: [kafka:9092], topics: [orders], group: twgd-orders}}
    raw: {to: file:///var/lib/twgd/raw}
    rollback: wait
    audit: {time_share: 0.8}
    sinks:
      - {name: db, heartbeat: 1h, postgres: {dsn: "${PG_DSN}", table: orders}}
secrets: [twgd-http]
env:
  - {name: PG_DSN, valueFrom: {secretKeyRef: {name: twgd-db, key: dsn}}}
