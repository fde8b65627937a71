package condition

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// DiskUser is an allocation that occupies much of a disk.
type DiskUser struct {
	AllocID string
	Amount  string // with its unit
}

// DiskSubject returns the subject of a DiskSpaceLow condition.
func DiskSubject(dir string, users []DiskUser) string {
	lines := []string{dir}
	for _, u := range users {
		lines = append(lines, u.AllocID+" "+u.Amount)
	}
	return strings.Join(lines, "\n")
}

// DiskUsers returns the allocations in the subject of a DiskSpaceLow condition, and nil for other conditions.
func DiskUsers(c state.Condition) (users []DiskUser) {
	if c.Code != state.ConditionDiskSpaceLow {
		return nil
	}
	for _, line := range strings.Split(c.Subject, "\n")[1:] {
		id, amount, _ := strings.Cut(line, " ")
		users = append(users, DiskUser{id, amount})
	}
	return users
}

// WithoutDiskUsers returns a copy of the conditions for a reader who may not see all allocations.
func WithoutDiskUsers(all []state.Condition) []state.Condition {
	all = slices.Clone(all)
	for i, c := range all {
		if c.Code == state.ConditionDiskSpaceLow {
			all[i].Subject, _, _ = strings.Cut(c.Subject, "\n")
		}
	}
	return all
}
