package status

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// NameVersion returns a phrase for a version of a job, such as "version 3". In a stack, it has the number that selects
// that version in `drover stack revert --to`, or says that it is not such a number. versions are those of the stack.
func NameVersion(stack string, versions []state.StackVersion, member state.StackJob) string {
	for _, v := range slices.Backward(versions) {
		if !v.Has(member) {
			continue
		}
		if v.Version != member.Version {
			return fmt.Sprintf("version %d of stack %q", v.Version, stack)
		}
		return fmt.Sprintf("version %d", v.Version)
	}

	// The version has only scaled the job, or is older than those of the stack.
	if len(versions) > 0 && len(versions[0].Jobs) > 1 {
		return fmt.Sprintf("job version %d", member.Version)
	}
	return fmt.Sprintf("version %d", member.Version)
}
