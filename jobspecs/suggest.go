package jobspecs

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/internal/wording"
)

// kubernetes maps Kubernetes field names to their equivalents in a job file.
var kubernetes = map[string]string{
	"replicas": "count", "completions": "count", "parallelism": "max_parallel",
	"active_deadline_seconds": "max_run_duration", "ttl_seconds_after_finished": "keep_for",
}

// didYouMean returns a suggestion to append to a message about an unknown name, or "".
func didYouMean(unknown string, names []string) string {
	if n := wording.Nearest(unknown, names); n != "" {
		return fmt.Sprintf("; did you mean %q?", n)
	}
	return ""
}

// hint returns a suggestion for a name that the block does not have: the most similar valid name, or the block in which
// the name belongs.
func (s *schema) hint(unknown string) string {
	if equivalent := kubernetes[unknown]; equivalent != "" {
		unknown = equivalent
	}
	if near := didYouMean(unknown, s.names); near != "" {
		return near
	}
	for _, name := range s.names {
		if strings.HasPrefix(unknown, name+"_") { // size_mb
			return fmt.Sprintf("; did you mean %q?", name)
		}
	}
	root := rootSchema()
	job := root.blocks["job"]
	group := job.blocks["group"]
	task := group.blocks["task"]
	for _, home := range []*schema{task, group, job, task.blocks["resources"], group.blocks["network"]} {
		switch n := wording.Nearest(unknown, home.names); {
		case n == unknown:
			return fmt.Sprintf("; it belongs in %s", home.Name())
		case n != "":
			return fmt.Sprintf("; did you mean %q, which belongs in %s?", n, home.Name())
		}
	}
	return ""
}
