// Package images decides which tags the leader checks for newer images (checks*.go), which jobs it updates
// automatically (auto_update.go), and which imported images can be pruned (prune*.go). Its folder also owns the pinning
// of tags, and the copies of images between nodes. Package runtime pulls and stores the images.
//
// The functions of this package read a snapshot and are given the time. Package apiserver queries the registries and
// proposes the commands. Waits are measured in dates, because an idle cluster loses cluster time when its leader
// changes.
//
//	pinning      decides which digest each tag of a job gets, and with which credentials
//	imageleader  knows which node has which image, and what each should fetch or drop
//	imagenode    resolves tags, reports a node's images, and transfers them between nodes
//
// The other parts are in these files:
//
//	rows        state/image*.go, state/job_platforms.go
//	wire types  api/image*.go, api/registries.go, api/peer_images.go, api/imageshare, api/imageimport
//	handlers    apiserver/image*.go, apiserver/registries.go, apiserver/peer_images.go
//	commands    cmd/drover/internal/image, cmd/drover/internal/job/pin.go, cmd/drover/internal/job/update.go
//	wiring      agent/server/image*.go, agent/node/images.go
//
// Before `drover job run` submits a job, it sends it to apiserver/image_pins.go. There, pinning.Resolver has a node
// that could run each task ask the registry, and the job is stored with the digests. The leader later checks the tags
// again when its [CheckSchedule] says so, and stores the rows that [RecordChecks] returns. If the job asks for
// automatic updates, it gets a new version for those of [DueUpdates].
package images
