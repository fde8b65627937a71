// Package hostaccess decides which jobs need api.CapHostAccess. Such a job is called privileged: a user who picks what
// it runs could take over a node, push other jobs aside or gain permissions.
//
// The functions only read a snapshot, and describe what they find in words that follow "job web uses". Package
// apiserver enforces the result in confinement.go, and `drover upgrade` shows it. The options of a task that reach its
// node are listed in state/namespace_host_access.go, because restricted namespaces refuse them too.
//
// testdata/harmless.txt lists the fields of a job file that need nothing. TestEveryFieldIsClassified fails for a new
// field until it is listed there, or has a sample that this package finds.
package hostaccess
