node: n1
cluster: []
streams:
  - name: 42
    source:
      kafka:
        brokers: localhost:9092
        topics: {orders: 1}
        group: null
        cluster_id: yes
        tls: {enabled: yes}
        sasl: {mechanism: PLAIN, username: 7, password: 1234567}
    raw:
      to: file:///var/lib/twgd/raw
      compression: null
      flush: {records: 1_000}
    sinks:
      - just text
      - name: db
        postgres: {dsn: [a, b], table: t, create: "true", batch: {rows: 0777.5}}
  - nothing
