package sched

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// platformFilter excludes the nodes that cannot run one of the group's images.
type platformFilter struct{}

func (platformFilter) terms(spec *groupSpec) (out []string) {
	for _, img := range spec.images {
		out = append(out, strings.Join(img.Platforms, ","), strconv.FormatBool(img.Indexed))
	}
	return out
}

func (platformFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	if img := taskconfig.UnsupportedImage(spec.images, n.node); img != nil {
		return []reason{otherPlatform{img, taskconfig.NodePlatform(n.node)}}
	}
	return nil
}

type otherPlatform struct {
	image *taskconfig.PlatformImage
	node  string // the node's platform
}

func (otherPlatform) filter() string { return filterPlatform }
func (r otherPlatform) text(*groupSpec) string {
	return fmt.Sprintf("%s, node is %s", r.image, r.node)
}
func (r otherPlatform) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("build image %s with --platform %s", r.image.Name, r.node), len(nodes)
}

// platformWarnings names the nodes that a system job leaves out only because of an image.
func platformWarnings(snap *state.Snapshot, job *state.Job) (out []string) {
	if !state.OnEveryNode(job.Type) {
		return nil
	}

	described := *job
	described.ImagePlatforms = snap.PlatformsFor(job)
	for i := range job.TaskGroups {
		spec := newGroupSpec(&described, &job.TaskGroups[i])
		var names []string
		var first *taskconfig.PlatformImage
		for n := range snap.Nodes() {
			if img := taskconfig.UnsupportedImage(spec.images, n); img != nil && !n.Removed() && spec.selects(n) {
				names, first = append(names, n.Name), img
			}
		}
		if first != nil {
			out = append(out, fmt.Sprintf("group %q does not run on nodes of other platforms (%d, such as %s): %s",
				spec.group.Name, len(names), slices.Min(names), first))
		}
	}
	return out
}
