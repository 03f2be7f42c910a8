node: {id: n1}
streams:
  - name: a
    source: {kafka: {brokers: [k:1], topics: [a], group: g}, stdin: {format: lines}}
    raw: {to: b2://bucket/raw, tier: cold}
    ack: record
