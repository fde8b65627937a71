package logs

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestFullStoreKeepsOutcomes(t *testing.T) {
	c := st.New(t, st.Stateless)
	c.Job.Type, c.Job.TaskGroups[0].ReschedulePolicy = state.JobTypeBatch, state.ReschedulePolicy{}
	c.Alloc.JobType, c.Alloc.ClientStatus = state.JobTypeBatch, state.ClientFailed

	s := NewStore(t.TempDir(), c.Snapshot, func() (int64, error) { return 1 << 20, nil })
	failed := write(t, s.files, "a", c.Alloc.ID, 0, 1)
	for i := range 70 {
		if _, err := s.Add(t.Context(), &api.StoreLogsRequest{StoreID: s.id}); err != nil {
			t.Fatal(err)
		}
		write(t, s.files, "a", fmt.Sprint("z", i), 0, 1)
	}
	if len(read(t, s.files, failed)) == 0 {
		t.Error("the log of the failed job was deleted")
	}
}
