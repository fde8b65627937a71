// Package plan describes an apply in the user's terms, and judges where the services of a Compose project would run.
//
// [Services] and [Volumes] yield the parts of an api.Plan. [Project.Check] refuses an edit after which a running
// service would fit on no node, or would leave its address or its data behind. [Project.PlaceVolumes] chooses the nodes
// on which a client creates the volumes that it fills.
//
// All functions are pure, and the scheduler comes in as a function. apiserver/apply_plan.go calls them for an apply and
// for its dry run.
package plan
