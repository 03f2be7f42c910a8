cluster: {name: c, size: 1}
streams:
  - name: a
    source: {kafka: {brokers: [k:1], topics: [a], group: a}}
    raw: {to: "file:///raw"}
    contract: {unique: true}
    dedup: {mode: drop}
    sinks:
      - {name: db, postgres: {dsn: "postgres://db/shop", table: "{topic}", keep: latest}}
      - {name: other, postgres: {dsn: "postgres://db/shop", table: "{topic}.events", key: [id]}}
