# One node that loads JSON into Postgres and drops producer retries.
version: 2
cluster: {name: prod, size: 1, voter_budget: 1}
streams:
  - name: payments
    source: {kafka: {brokers: [kafka:9092], topics: [payments], group: twgd-payments}}
    raw: {to: file:///var/lib/twgd/raw}
    decode: {value: {format: json, columns: {request_id: uuid, amount: "decimal(12,2)"}}}
    contract: {unique: true}
    dedup: {mode: drop, on: fields, fields: [request_id]}
    audit: {time_share: 0.8}
    sinks:
      - {name: db, postgres: {dsn: "${PG_DSN}", table: payments, rows: typed}}
