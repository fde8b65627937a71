package api

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// Pin modes control whether a job's image tags are resolved to digests when the job is registered or planned.
const (
	PinAuto     = "auto"     // PinJobs resolves all tags, and a registration those of imported images
	PinRequired = "required" // a tag that cannot be resolved is an error even in a job without digests
	PinOff      = "off"      // no tags are resolved
	PinKeep     = "keep"     // a tag that the stored job has keeps its digest, and PinJobs requires one for the others
)

// ImagePin is one image of a job whose tag was replaced by a digest.
type ImagePin struct {
	TaskGroup string
	Task      string
	Image     string // as written in the job
	Digest    string
	Imported  bool // resolved from an imported image instead of a registry
	Kept      bool `json:",omitempty"` // the tag could not be resolved, and its unchanged pod keeps the digest
	Mirrored  bool `json:",omitempty"` // resolved by a mirror, because the registry failed
	Unchanged bool `json:",omitempty"` // taken from a stored job, because of PinKeep or Job.TriedImages
}

// KeepsImages reports whether a node can store imported images.
func KeepsImages(n *state.Node) bool {
	return n.Drivers["containerd"].Healthy || n.Drivers["fake"].Healthy
}

// NamesDigest reports whether a task of a job has an image with a digest.
func NamesDigest(job *state.Job) bool {
	return slices.ContainsFunc(job.TaskGroups, func(g state.TaskGroup) bool {
		return slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return t.ImageDigest() != "" })
	})
}

// PinImages appends the digests that resolve returns to the job's image tags, so that app:1 becomes app:1@sha256:…. It
// skips images for which resolve returns "", image files, and names that are interpolated when the task starts.
func PinImages(job *state.Job, resolve func(image string, task *state.Task) (digest string, imported bool)) []ImagePin {
	var pins []ImagePin
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for k := range g.Tasks {
			t := &g.Tasks[k]
			text, ok := t.TaskImage()
			if !ok {
				continue
			}
			// Nomad's drivers accept these prefixes.
			text = strings.TrimPrefix(strings.TrimPrefix(text, "https://"), "docker://")
			ref, err := state.ParseImage(text)
			if err != nil {
				continue
			}
			t.Config["image"] = text
			if ref.Digest != "" {
				continue
			}
			digest, imported := resolve(text, t)
			if digest == "" {
				continue
			}
			t.Config["image"] = withDefaultTag(text) + "@" + digest
			pins = append(pins, ImagePin{TaskGroup: g.Name, Task: t.Name, Image: text, Digest: digest,
				Imported: imported})
		}
	}
	return pins
}

// ImageQuestions returns one resolve request for each distinct image tag of a job.
func ImageQuestions(job *state.Job) []ImageQuestion {
	var questions []ImageQuestion
	seen := map[string]bool{}
	PinImages(job, func(image string, t *state.Task) (string, bool) {
		if !seen[image] {
			seen[image] = true
			questions = append(questions, ImageQuestion{Image: image, Auth: authOf(t)})
		}
		return "", false
	})
	return questions
}

// PinAnswers pins the job's image tags to the digests in answers.
func PinAnswers(job *state.Job, answers []ImageAnswer) []ImagePin {
	known := map[string]ImageAnswer{}
	for _, a := range answers {
		known[a.Image] = a
	}
	return PinImages(job, func(image string, _ *state.Task) (string, bool) {
		return known[image].Digest, known[image].Imported
	})
}

// ApplyPins writes the pins that PinJobs returned for a job into it.
func ApplyPins(job *state.Job, pins []ImagePin) {
	for _, p := range pins {
		if g := job.Group(p.TaskGroup); g != nil && g.Task(p.Task) != nil {
			g.Task(p.Task).Config["image"] = withDefaultTag(p.Image) + "@" + p.Digest
		}
	}
}

// authOf returns the registry credentials of a task.
func authOf(t *state.Task) map[string]any {
	switch auth := t.Config["auth"].(type) {
	case map[string]any:
		return auth
	case []any:
		if len(auth) == 1 {
			block, _ := auth[0].(map[string]any)
			return block
		}
	case []map[string]any:
		if len(auth) == 1 {
			return auth[0]
		}
	}
	return nil
}

// withDefaultTag appends ":latest" to an image name that has no tag.
func withDefaultTag(image string) string {
	if strings.Contains(image[strings.LastIndexByte(image, '/')+1:], ":") {
		return image
	}
	return image + ":latest"
}
