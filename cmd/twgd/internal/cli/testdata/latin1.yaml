node: {id: "café"}
