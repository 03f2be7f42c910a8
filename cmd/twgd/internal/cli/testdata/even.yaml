node: {id: n1}
cluster: {name: prod, size: 2}
streams: []
