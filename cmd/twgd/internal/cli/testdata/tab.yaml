node:
	id: n1
