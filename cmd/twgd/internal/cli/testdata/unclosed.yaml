node:
  id: n1
  log: {level: info
streams: []
