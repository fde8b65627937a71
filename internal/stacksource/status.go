package stacksource

// Result is the outcome of a source's last run.
type Result string

// Values of Result.
const (
	Waiting   Result = "waiting"   // there has been no run yet
	Rejected  Result = "rejected"  // apply refused the commit, which changed nothing
	Deploying Result = "deploying" // the jobs are stored, and some are not healthy yet
	Deployed  Result = "deployed"
	Failed    Result = "failed"   // a deployment failed, or apply failed after it had stored the jobs
	Replaced  Result = "replaced" // a user changed or stopped a job before its deployment had finished
)

// Status is the derived state of a source.
type Status struct {
	Commit string // of the last run; "" if there is none
	Result Result
	Reason string   // explains every Result but Deployed
	Drift  []string // how the stack differs from the last commit that was applied, such as `job "web" was stopped`
}

// Short abbreviates a commit ID.
func Short(commit string) string { return commit[:min(7, len(commit))] }
