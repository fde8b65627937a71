package kubernetes

import "github.com/drover-io/drover/jobspecs/internal/hclgen"

func (c *converter) writePod(w *workload, group *hclgen.Body) {
	b := group.Block("pod")
	w.podBlock = b
	if w.hook == nil {
		b.Set("template_hash", w.templateHash())
	} else {
		b.Set("template_hash", w.hook.release)
		b.Set("hooks", w.hook.events)
	}
	c.writeEndpoint(w, b)
	c.writePodRuntime(w, b)
}
