node: {id: n1}
streams:
  - name: orders
    source: {kafka: {brokers: [localhost:9092], topics: [orders], group: g}}
    raw: {to: file:///var/lib/twgd/raw}
