node: {id: n1, ordinal: auto}
cluster:
  name: prod
  size: 0
  listen: 0.0.0.0:7481
  gossip: 0.0.0.0:7482
  advertise: ""
  join: []
  found_after: 15s
  secret: "${file:/secret}"
  previous_secret: ""
  voter_budget: 0.5
  replace_after: 15m
  resume_with: majority
  backup: {to: "s3://bucket/twgd", every: 5m, keep: 24, encrypt_to: [], identity_file: "", restore: auto}
streams:
  - name: orders
    source: {kafka: {brokers: [localhost:9092], topics: [orders], group: g}}
    raw: {to: "file:///var/lib/twgd/raw", shared: true}
