package jobspecs

// refuseEmptyAllowLists refuses the empty lists of a group that would be stored as unset, and so allow everything.
func (c *collector) refuseEmptyAllowLists(g *node) {
	c.refuseEmpty(g.child("network"), "allow_from",
		`allow all connections; write allow_from = ["none"] to accept none, or remove it`)

	for _, owner := range append(g.all("task"), g) {
		for _, s := range owner.all("service") {
			if in := s.child("ingress"); in != nil && !in.has("port") {
				c.refuseEmpty(in, "hosts", "match all host names; list the hosts, or remove the ingress block to "+
					"keep the service private")
			}
		}
	}
}

// refuseEmpty reports an error if a block, which may be nil, sets an attribute to an empty list.
func (c *collector) refuseEmpty(n *node, name, effect string) {
	if n == nil {
		return
	}
	if a := n.attrs[name]; !a.invalid && empty(a.value) {
		c.errorf(a.at, "%s is empty, which would %s", name, effect)
	}
}
