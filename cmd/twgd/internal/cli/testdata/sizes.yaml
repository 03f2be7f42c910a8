node: {id: n1, mode: recovery}
cluster: {size: 4, join: ["n2:7481", n3, "n4:0", "n5:70000"], advertise: "here:0", previous_secret: hunter2}
streams:
  - name: a
    source: {kafka: {brokers: [k:1], topics: [a], group: g}}
    raw: {to: "file:///raw"}
  - name: b
    source: {kafka: {brokers: [k:1], topics: [b], group: g}}
    raw: {to: "file:///raw", shared: false}
  - name: c
    source: {kafka: {brokers: [k:1], topics: [c], group: g}}
    raw: {to: "s3://bucket/raw"}
