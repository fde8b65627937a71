// Package apply has the rules for turning submitted jobs into their next versions. Its folder also owns the description
// of those changes, applications, and the stacks that follow Git.
//
// This package refuses a version that would damage or lose data (data_guard*.go). Only a change is refused: a stored
// job keeps running, and can be submitted again and scaled down. It compares a Compose project with its earlier
// checkout (project*.go), a Kubernetes Secret with its variable (secrets.go), and the jobs of an apply with their stack
// (members.go). It refuses a removal without --prune (removals*.go), and confines pruning to a stack. It also keeps
// unchanged pods, resolves Helm hooks, chooses what a stopped job starts with, and finds the users of a variable. Its
// functions are pure, so a plan and a registration get the same answer.
//
//	inputs           keeps the secrets and variables of a Compose project
//	overrides        carries out `drover job env`, and repeats its changes in later releases
//	jobchange        describes the difference between two versions of a job
//	plan             describes an apply, and refuses edits of a project that do not fit or move a service
//	prereq           lists what a cluster lacks for a set of jobs
//	applications     groups jobs into applications, and derives their views
//	git/stacksource  derives the settings, status and problems of a stack that follows Git
//	git/gitleader    polls those sources on the leader, and applies new commits
//	git/gitfetch     reads a directory of a repository, in a confined process
//	git/gitapply     runs `drover apply` on that directory, in a confined process
//	git/forge        posts the status of commits, and verifies webhooks
//
// The other parts are in these files:
//
//	rows        state/job_apply_many.go, state/job_stack.go, state/job_source.go
//	wire types  api/stack*.go, api/applications.go, api/appview, api/deploy
//	handlers    apiserver/stack*.go, apiserver/apply_*.go, apiserver/applications.go, apiserver/release*.go
//	commands    cmd/drover/internal/apply, cmd/drover/internal/stack
//	wiring      agent/server/sources.go
//
// `drover apply` converts its files to jobs, has their images pinned, and sends them in one request. The handler in
// apiserver/stacks.go calls [ResolveHooks] and [CheckKeepsData], and proposes one state.ApplyJobs, which stores the
// jobs and the stack's version together. Package sched then deploys them. For a stack that follows Git, gitleader runs
// the same command on each new commit of the directory.
package apply
