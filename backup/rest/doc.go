// Package rest serves one repository of a store through versions 1 and 2 of restic's REST protocol, so that restic
// needs no credentials of the location. See https://restic.readthedocs.io/en/stable/REST_backend.html.
//
// The objects have restic's default layout, so restic can also open the location directly. A Handler streams them,
// accepts only content that matches its name, and never replaces one. It is safe for concurrent use.
//
// Locks are discarded, because a full location could not store the lock that pruning needs. The caller must run only
// one writing operation on a repository at a time.
package rest
