node:
  id: n1
  htttp: 127.0.0.1:7480
  log: {level: verbose, fromat: json}
streams:
  - name: Orders
    source:
      kafka:
        broker: [localhost:9092]
        topics: [orders]
        group: g
        isolation: read_comitted
        start: yesterday
        session_timeout: 45
        fetch: {max_bytes: 1mb}
    raw:
      to: file:///var/lib/twgd/raw
      compresion: zstd
      flush: {bytes: 16MiB, records: "50000", age: 100}
    budget: 10KiB
    sinks:
      - name: lake
        parqet: {to: file:///data/lake}
    retention: 30d
sterams: []
