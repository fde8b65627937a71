package condition

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// retryKinds returns the kinds for background work that is retried until it succeeds.
func retryKinds() []Kind {
	return []Kind{
		{
			Code: state.ConditionAuditLogFailing, RaiseAfter: 10 * time.Second,
			Summary: "cannot write its audit log",
			Advice:  "The other servers still record changes. Free up space, or repair the directory.",
		},
		{
			Code:    state.ConditionIssuerFailing,
			Summary: "cannot use an issuer for single sign-on",
			Advice:  "Repair the provider or repeat `drover sso add`. The next successful login ends this warning.",
		},
		{
			Code: state.ConditionAccessLogFailing, RaiseAfter: 10 * time.Second, OnNode: true,
			Summary: "cannot write its access log",
			Advice:  "Requests are served, but not logged. Free up space, or repair the disk.",
		},
		{
			Code: state.ConditionLogForwardingFailing, RaiseAfter: 15 * time.Second, OnNode: true, Combined: true,
			Summary: "cannot forward task logs",
			Advice:  "Nodes retry, and resume with the lines that their log files still hold.",
		},
		{
			Code: state.ConditionCertificatesFailing, RaiseAfter: time.Minute, ExpireAfter: 3 * time.Minute,
			OnNode: true, NeedsLeader: true,
			Summary: "cannot update its certificates",
			Advice:  "It uses the ones that it has until they expire.",
		},
		{
			Code: state.ConditionLogRetentionFailing, RaiseAfter: 30 * time.Second, OnNode: true, NeedsLeader: true,
			Summary: "cannot copy its task logs to a server",
			Advice:  "Its newest logs would be lost with it. Check the servers' disks and its connection to them.",
		},
		{
			Code: state.ConditionControllerFailing, RaiseAfter: 30 * time.Second, ExpireAfter: 40 * time.Second,
			NeedsLeader: true,
			Summary:     "cannot complete some of the leader's work",
			Advice:      "It keeps retrying. The agent's log has the details.",
		},
		{
			Code: state.ConditionMaintenanceFailing, RaiseAfter: time.Minute, ExpireAfter: 15 * time.Minute,
			UpdateAfter: 2 * time.Minute, OnNode: true, NeedsLeader: true,
			Summary: "cannot complete some of its maintenance",
			Advice:  "It keeps retrying. The agent's log has the details.",
		},
		{
			Code: state.ConditionVolumeOperationFailing, RaiseAfter: 20 * time.Second, ExpireAfter: 40 * time.Second,
			OnNode:  true,
			Summary: "has a failing operation",
		},
		{
			Code: state.ConditionVolumeImpaired, ExpireAfter: 100 * time.Second, OnNode: true,
			Summary: "is nearly full or abnormal",
		},
		{
			Code:    state.ConditionBackupFailing,
			Summary: "has a problem with off-site backups",
			Advice:  "Tasks are not affected. Once the cause is fixed, `drover backup create` tries again at once.",
		},
		{
			Code:    state.ConditionImageRestoreFailing,
			Summary: "cannot restore an imported image from a backup",
			Advice:  "It keeps retrying, and tasks that need the image wait. Fix the cause, or import the image again.",
		},
		{
			Code:    state.ConditionStateDiverged,
			Summary: "has a state that differs from another server's",
			Advice: "Save a snapshot. Then stop the server whose state is wrong, move raft/ out of its data " +
				"directory, and start it again.",
		},
	}
}

// ObserveWork is like Observe for a code that covers several kinds of work. work, such as "trim task logs", is the
// subject and the start of the message.
func ObserveWork(ctx context.Context, code state.ConditionCode, work string, err error) {
	Observe(ctx, code, work, describeWork(work, err))
}

// WorkUnmount is the work of ObserveVolume that a forced detach ends.
const WorkUnmount = "unmount it"

// ObserveVolume records the result of work on the volume with the given key.
func ObserveVolume(ctx context.Context, key, work string, err error) {
	Observe(ctx, state.ConditionVolumeOperationFailing, work+": "+key, describeWork(work, err))
}

// VolumeOf returns the key of the volume that a condition concerns, or "".
func VolumeOf(c state.Condition) (key string) {
	if c.Code == state.ConditionVolumeOperationFailing || c.Code == state.ConditionVolumeImpaired {
		_, key, _ = strings.Cut(c.Subject, ": ")
	}
	return key
}

func describeWork(work string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot %s: %w", work, err)
}
