package jobfile

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

// ReadsEnvFile reports whether a job has values from `drover deploy --env-file`.
func ReadsEnvFile(j *state.Job) bool { return tasksContain(j, deploy.EnvFilePrefix(j.ID)) }

// PassesSecret reports whether a job refers to a secret in the way of `drover deploy --secret`.
func PassesSecret(j *state.Job, name string) bool { return tasksContain(j, secretPrefix+name+"}") }

func tasksContain(j *state.Job, text string) bool {
	for _, g := range j.TaskGroups {
		for _, t := range g.Tasks {
			if strings.Contains(fmt.Sprint(t.Env, t.Config, t.Templates), text) {
				return true
			}
		}
	}
	return false
}
