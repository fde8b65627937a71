package job

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// `deploy` waits this long for a first certificate, so that the URL that it prints usually works.
const certificateWait, certificatePoll = 15 * time.Second, 500 * time.Millisecond

// printProblems prints what else affects the job once the outcome is known, and its URLs if it is serving.
func (m *versionMonitor) printProblems(ctx context.Context, serving bool) {
	r := &cli.Query{App: m.app}
	found := ReadProblems(ctx, r, m.client, m.namespace, m.id)

	if serving && ordersCertificates(m.job) && awaitsOrder(found) && m.app.Cmd != nil && m.app.Cmd.Name() == "deploy" {
		_ = m.printf("Waiting up to %s for a certificate.\n", certificateWait)
		start := time.Now()
		for awaitsOrder(found) && time.Since(start) < certificateWait && pause.For(ctx, certificatePoll) == nil {
			found = ReadProblems(ctx, r, m.client, m.namespace, m.id)
		}
	}

	if serving {
		for _, url := range jobURLs(ctx, r, m.client, m.job, m.allocs) {
			_ = m.printf("URL: %s\n", describeURL(url, found))
		}
	} else {
		found.Problems = slices.DeleteFunc(found.Problems, isOutcome)
		found.Warnings, found.Uncertified = slices.DeleteFunc(found.Warnings, isOutcome), nil
	}
	WriteJobProblems(m.app.Out, m.namespace, found)
}

func ordersCertificates(j *state.Job) bool {
	for i := range j.TaskGroups {
		for _, s := range j.TaskGroups[i].AllServices() {
			if s.Ingress != nil && s.Ingress.TLS == state.TLSAuto {
				return true
			}
		}
	}
	return false
}

func awaitsOrder(found api.JobProblems) bool {
	failed := func(p state.Problem) bool { return p.Kind == state.ProblemCertificate }
	return len(pendingHosts(found)) > 0 && !slices.ContainsFunc(found.Problems, failed)
}

// isOutcome reports whether a problem would repeat the outcome that the monitor has just printed.
func isOutcome(p state.Problem) bool {
	kinds := []string{state.ProblemFailing, state.ProblemUnplaced, state.ProblemRollout, state.ProblemPromote}
	return slices.Contains(kinds, p.Kind) || p.Subject.Type == "service" && p.Cause != ""
}
