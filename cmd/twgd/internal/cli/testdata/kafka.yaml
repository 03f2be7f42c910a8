node: {id: n1}
streams:
  - name: both
    source: {kafka: {brokers: [a, "b:0", "user:hunter2@c:9092", "kafka://u:hunter2@c:9092"], topics: [a], topics_regex: b, group: g, partitions: {a: [0, 0, -1]}}}
    raw: {to: file:///raw}
  - name: none
    source: {kafka: {brokers: [a:1], topics_regex: "a(b", group: g2}}
    raw: {to: file:///raw}
  - name: bare
    source: {kafka: {brokers: [a:1], start: 2026-13-01T00:00:00Z}}
    raw: {to: file:///raw}
  - name: pinned
    source: {kafka: {brokers: [a:1], topics: [x, "y y"], partitions: {z: [], "q q": [1]}, start: committed}}
    raw: {to: file:///raw}
  - name: auth
    source:
      kafka:
        brokers: [a:1]
        topics: [a]
        group: g4
        tls: {cert_file: /c.pem}
        sasl: {mechanism: scram-sha-256}
  - name: auth2
    source:
      kafka:
        brokers: [a:1]
        topics: [a2]
        group: g4
        sasl: {mechanism: SCRAM-SHA-512, password: hunter2}
    raw: {to: file:///raw}
  - name: auth3
    source:
      kafka:
        brokers: [a:1]
        topics: [a3]
        group: g4
        tls: {enabled: true, key_file: /k.pem}
        sasl: {username: me, password: hunter2}
    raw: {to: file:///raw}
