package condition

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// The servers reject the registration of a node that has a larger condition.
func TestConditionOfManyAllocsFitsInRegistration(t *testing.T) {
	const serversLimit = 8 << 10
	var ids []string
	for i := range 2000 {
		ids = append(ids, fmt.Sprintf("%08x-0000-8000-8000-000000000000", i))
	}

	var s Set
	ReplaceAllocs(NewContext(t.Context(), &s), state.ConditionImageUnverified, time.Unix(1, 0), ids)
	all := s.List()
	if len(all) != 1 {
		t.Fatalf("got %d conditions, want 1", len(all))
	}

	c := all[0]
	if size := len(c.Code) + len(c.Subject) + len(c.Message); size > serversLimit {
		t.Errorf("the condition has %d bytes, want at most %d", size, serversLimit)
	}
	if !NamesAlloc(c, ids[0]) || !NamesAlloc(c, ids[699]) {
		t.Error("the condition does not name the first 700 allocations")
	}
}
