node: {id: n1, typo: 1}
streams:
  - name: orders
    source: {kafka: {brokers: [localhost:9092], topics: [orders], group: g}}
    raw: {to: file:///raw}
---
streams: []
