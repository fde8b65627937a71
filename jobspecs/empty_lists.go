package jobspecs

// warnEmptyAllowLists warns about the lists of a group that allow everything because they are empty.
func (c *collector) warnEmptyAllowLists(g *node) {
	c.warnEmpty(g.child("network"), "allow_from",
		`allows all connections; write allow_from = ["none"] to accept none, or remove it`)

	for _, owner := range append(g.all("task"), g) {
		for _, s := range owner.all("service") {
			if in := s.child("ingress"); in != nil && !in.has("port") {
				c.warnEmpty(in, "hosts", "matches all host names; list the hosts, or remove the ingress block to "+
					"keep the service private")
			}
		}
	}
}

// warnEmpty warns if a block, which may be nil, sets an attribute to an empty list.
func (c *collector) warnEmpty(n *node, name, effect string) {
	if n == nil {
		return
	}
	if a := n.attrs[name]; !a.invalid && empty(a.value) {
		c.warnf(a.at, "%s is empty, which %s", name, effect)
	}
}
