package job

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestRestartOfATaskSkipsOtherGroups(t *testing.T) {
	r := &Restarter{spec: &state.Job{TaskGroups: []state.TaskGroup{
		{Name: "db", Tasks: []state.Task{{Name: "postgres"}}}, {Name: "web", Tasks: []state.Task{{Name: "nginx"}}},
	}}}
	all := []api.AllocListItem{{TaskGroup: "web"}, {TaskGroup: "db"}}

	for tasks, want := range map[string]string{
		"":               "web: db:",
		"postgres":       "db:postgres",
		"unknown":        "web:unknown db:unknown",
		"postgres nginx": "web:nginx db:postgres",
		"nginx unknown":  "web:nginx,unknown",
	} {
		r.tasks = strings.Fields(tasks)
		r.selected = r.withNamedTasks(all)
		var restarts []string
		for _, x := range r.selected {
			restarts = append(restarts, x.TaskGroup+":"+strings.Join(r.tasksOf(x), ","))
		}

		if got := strings.Join(restarts, " "); got != want {
			t.Errorf("--task %q selects %q, want %q", tasks, got, want)
		}
	}
}
