package origin

import (
	"slices"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// maxDecompressed limits the bytes that KeepCompressed decompresses for one job.
const maxDecompressed = 16 * templates.MaxOutput

// KeepCompressed gives a newly parsed job the stored form of each compressed file whose content is unchanged. The
// output of gzip depends on the version of Go, and another template would replace the pods. stored may be nil.
func KeepCompressed(j, stored *state.Job) {
	if stored == nil {
		return
	}

	remaining := maxDecompressed
	sameContent := func(a, b string) bool {
		if a == b || remaining <= 0 {
			return false
		}
		x, isCompressed := templates.Decompressed(a)
		y, wasCompressed := templates.Decompressed(b)
		remaining -= len(x) + len(y)
		return isCompressed && wasCompressed && x == y
	}

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		before := stored.Group(g.Name)
		if before == nil || !g.IsFromKubernetes() {
			continue
		}

		isUnedited := g.Pod != nil && g.Pod.Checksum != "" && g.Pod.Checksum == j.PodChecksum(g)
		for k := range g.Tasks {
			if old := before.Task(g.Tasks[k].Name); old != nil {
				keepTemplates(g.Tasks[k].Templates, old.Templates, sameContent)
			}
		}
		if isUnedited {
			g.Pod.Checksum = j.PodChecksum(g)
		}
	}
}

// keepTemplates replaces the text of each template with that of the stored one, if same reports true for them.
func keepTemplates(all, stored []state.Template, same func(a, b string) bool) {
	for i, t := range all {
		k := slices.IndexFunc(stored, func(s state.Template) bool { return s.DestPath == t.DestPath })
		if k < 0 || isPlainText(t) || isPlainText(stored[k]) {
			continue
		}
		if same(t.EmbeddedTmpl, stored[k].EmbeddedTmpl) {
			all[i].EmbeddedTmpl = stored[k].EmbeddedTmpl
		}
	}
}

// isPlainText reports whether a template has delimiters with which a compressed file would not be an action.
func isPlainText(t state.Template) bool { return t.LeftDelim != "" && t.LeftDelim != "{{" }
