package jobspecs

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/internal/nearest"
)

// kubernetes are names that people bring from there, with ours.
var kubernetes = map[string]string{
	"replicas": "count", "completions": "count", "parallelism": "max_parallel",
	"active_deadline_seconds": "max_run_duration", "ttl_seconds_after_finished": "keep_for",
}

// didYouMean is the end of a message about an unknown name.
func didYouMean(given string, names []string) string {
	if n := nearest.Name(given, names); n != "" {
		return fmt.Sprintf("; did you mean %q?", n)
	}
	return ""
}

// hint ends a message about a name that a block does not have: the nearest one that it has, or where the name belongs.
func (s *schema) hint(given string) string {
	if ours := kubernetes[given]; ours != "" {
		given = ours
	}
	if near := didYouMean(given, s.names); near != "" {
		return near
	}
	for _, name := range s.names {
		if strings.HasPrefix(given, name+"_") { // size_mb
			return fmt.Sprintf("; did you mean %q?", name)
		}
	}
	root := rootSchema()
	job := root.blocks["job"]
	group := job.blocks["group"]
	task := group.blocks["task"]
	for _, home := range []*schema{task, group, job, task.blocks["resources"], group.blocks["network"]} {
		switch n := nearest.Name(given, home.names); {
		case n == given:
			return fmt.Sprintf("; it belongs in %s", home.Name())
		case n != "":
			return fmt.Sprintf("; did you mean %q, which belongs in %s?", n, home.Name())
		}
	}
	return ""
}
