package failfast

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// IsDownloading reports whether the download of a task's image advances. No deadline of a deployment runs meanwhile.
func IsDownloading(t state.TaskState) bool {
	n := len(t.Events)
	return n > 0 && t.State == state.TaskPending && t.Events[n-1].Cause == cause.DownloadAdvancing
}

// AwaitsDownload reports whether IsDownloading holds for any of an allocation's tasks.
func AwaitsDownload(tasks map[string]state.TaskState) bool {
	for _, t := range tasks {
		if IsDownloading(t) {
			return true
		}
	}
	return false
}

// IsDownloadProgress reports whether an event shows the progress of a download, even one that has ended.
func IsDownloadProgress(e state.TaskEvent) bool {
	return slices.Contains([]cause.Code{cause.DownloadAdvancing, cause.DownloadAdvanced}, e.Cause)
}
