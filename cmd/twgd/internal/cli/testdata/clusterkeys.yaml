node: {id: n1, http: "127.0.0.1:7482", ordinal: -1}
cluster:
  name: "Prod!"
  size: 3
  listen: ":7481"
  gossip: ":7482"
  advertise: "https://me"
  join: ["a b", "user@host:1"]
  found_after: 10ms
  voter_budget: 2
  replace_after: 1s
  secrets: hunter2
  backup: {to: "/backups", every: 1s, keep: 0, encrypt_to: [age1x, "ssh-ed25519 AAAA"], restore: auto}
streams:
  - name: prod
    source: {kafka: {brokers: [k:1], topics: [a], group: g}}
    raw: {to: "s3://bucket/raw"}
