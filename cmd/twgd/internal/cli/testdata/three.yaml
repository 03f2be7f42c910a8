node: {id: n1, ordinal: 0}
cluster:
  name: prod
  size: 3
  advertise: "n1.example.com"
  join: [twgd.default.svc, "[fd00::2]:7000", "10.0.0.3:7481"]
  secret: "${file:/secret}"
  previous_secret: 1234567a
  voter_budget: "${SHARE:-1}"
  backup: {to: "s3://backups/twgd", encrypt_to: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]}
streams:
