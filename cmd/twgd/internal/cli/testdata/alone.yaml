node: {id: n1, mode: recovery, ordinal: "x1"}
cluster: {size: 0, join: [n2]}
streams: []
