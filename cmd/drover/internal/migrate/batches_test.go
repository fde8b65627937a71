package migrate

import (
	"context"
	"slices"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestBatchesStayWithinTheBlocksOfAnApply(t *testing.T) {
	tasks := []state.Task{{Templates: make([]state.Template, 98)}}
	job := &nomadJob{spec: &state.Job{TaskGroups: []state.TaskGroup{{Tasks: tasks}}}}

	var sizes []int
	jobs := slices.Repeat([]*nomadJob{job}, 201)
	err := inBatches(t.Context(), jobs, func(_ context.Context, b []api.ApplyJob) error {
		sizes = append(sizes, len(b))
		return nil
	})
	if err != nil || !slices.Equal(sizes, []int{100, 100, 1}) {
		t.Errorf("got batches of %v: %v", sizes, err)
	}
}
