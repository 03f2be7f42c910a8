node: {id: n1}
node: {id: n2}
streams:
  - name: orders
    name: payments
    source: &source {kafka: {brokers: [localhost:9092], topics: [orders, orders], group: g}}
    raw: {to: file:///raw}
    ? {a: b}
    : c
  - name: orders
    source: *source
    raw: {to: file:///raw}
