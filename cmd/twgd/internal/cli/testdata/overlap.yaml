node: {id: n1}
streams:
  - name: a
    source: {kafka: {brokers: [k1:1, k2:1], topics: [orders.eu], group: g}}
    raw: {to: file:///raw}
  - name: b
    source: {kafka: {brokers: ["K2:1"], topics_regex: '^orders\.', group: g}}
    raw: {to: file:///raw}
  - name: c
    source: {kafka: {brokers: [k2:1], topics_regex: '\.eu$', group: g}}
    raw: {to: file:///raw}
  - name: other-group
    source: {kafka: {brokers: [k2:1], topics_regex: '\.eu$', group: h}}
    raw: {to: file:///raw}
  - name: other-cluster
    source: {kafka: {brokers: [k3:1], topics: [orders.eu], group: g}}
    raw: {to: file:///raw}
  - name: apart
    source: {kafka: {brokers: [k2:1], topics_regex: '^payments\.us$', group: g}}
    raw: {to: file:///raw}
