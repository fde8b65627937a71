package kubernetes

import (
	"path"
	"strings"

	"github.com/drover-io/drover/api/imageshare"
)

func (ct *container) hasLatestTag() bool {
	return !strings.Contains(path.Base(ct.Image), ":") || strings.HasSuffix(ct.Image, ":latest")
}

// withPullLabels adds the labels of the containers that ask for the newest build, and have no force_pull because of
// their tag. labels may be nil. A Job starts only once, so it gets none.
func (w *workload) withPullLabels(labels map[string]string) map[string]string {
	for _, ct := range w.containers() {
		if ct.ImagePullPolicy != "Always" || !ct.hasLatestTag() || w.kind == "Job" {
			continue
		}
		if labels == nil {
			labels = map[string]string{}
		}
		labels[imageshare.AlwaysPullLabel+string(ct.Name)] = "true"
	}
	return labels
}
