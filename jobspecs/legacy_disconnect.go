package jobspecs

import "fmt"

// legacyDisconnect converts the group attributes that predate the disconnect block.
func (c *collector) legacyDisconnect(g *node) {
	for _, name := range [][2]string{
		{"max_client_disconnect", "lost_after"}, {"stop_after_client_disconnect", "stop_on_client_after"},
		{"prevent_reschedule_on_lost", "replace"},
	} {
		old, has := g.attrs[name[0]]
		delete(g.attrs, name[0])
		if text := fmt.Sprint(old.value); !has || text == "0" || text == "0s" || text == "false" {
			continue
		}
		block := g.child("disconnect")
		if block == nil {
			block = newNode(g.schema.blocks["disconnect"], "", old.at)
			g.children = append(g.children, block)
		}
		if block.has(name[1]) {
			c.errorf(old.at, "%s is the old name of disconnect.%s, which is also set; remove it", name[0], name[1])
			continue
		}
		if name[1] == "replace" {
			old.value = false
		}
		block.attrs[name[1]] = old
	}
}
