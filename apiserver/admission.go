package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/runtime/netguard"
	"github.com/drover-io/drover/state"
)

// admission says how the rules of a namespace apply to what a route creates.
type admission int

const (
	// admitJobs routes store jobs, with their routers and volumes. Applying the command calls Snapshot.CheckNamespace.
	admitJobs admission = iota + 1
	// admitVolumes routes take space for volumes. admit checks the node, and applying the command checks the quota.
	admitVolumes
	// admitSnapshots routes keep snapshots of pool volumes. The node enforces Snapshot.SnapshotShare.
	admitSnapshots
	// admitVariables routes store variables. Applying the command checks the quota.
	admitVariables
	// admitDownloads routes connect to addresses that the caller chooses, in downloadContext.
	admitDownloads
	// admitImages routes store and remove images. Without api.CapImageWrite, the node enforces an imageimport.Share.
	admitImages
	// admitExisting routes read, control or delete what has been admitted, or concern the caller's own token.
	admitExisting
	// admitOperators routes require a capability for the whole cluster, so no namespace's rules apply.
	admitOperators
)

// admissions lists the names of the users' routes that are not reads.
func admissions() map[admission]string {
	return map[admission]string{
		admitJobs: `job.register job.start job.scale job.revert job.dispatch job.periodic.force job.apply stack.revert
			job.exec.start job.pull job.update job.env.set job.setting job.revert.data stack.revert.data job.restart`,
		admitVolumes: `volume.create volume.move volume.update volume.convert volume.assign volume.adopt
			csi.volume.create csi.volume.register backup.restore`,
		admitSnapshots: `volume.snapshot.create volume.restore volume.import`,
		admitVariables: `variable.put variable.patch variable.env-file variable.revert`,
		admitImages:    `image.layers image.import image.remove`,
		admitDownloads: `image.resolve job.parse job.convert job.generate job.pin registry.login`,
		admitExisting: `job.plan job.apply.plan job.apply.check job.stop job.tag job.untag stack.delete registry.logout
			deployment.promote deployment.fail deployment.pause deployment.health job.exec.stop
			alloc.stop alloc.restart alloc.signal alloc.fs.unpack certificate.renew variable.delete variable.compare
			volume.delete volume.failover volume.share volume.allow-empty volume.snapshot.delete backup.restore.cancel
			volume.restore.cancel rebalance.start restart.cancel restart.resume
			csi.volume.deregister csi.volume.delete csi.volume.detach csi.snapshot.create csi.snapshot.delete
			room search.prefix search.fuzzy login ui.logout acl.token.renew acl.token.link acl.token.exchange
			sso.begin sso.finish sso.pipeline stack.sync stack.pause stack.resume stack.webhook`,
		admitOperators: `acl.policy.put acl.policy.delete acl.role.put acl.role.delete
			acl.token.create acl.token.update acl.token.revoke acl.user.revoke invitation.create invitation.revoke
			sso.issuer.put sso.issuer.delete sso.allow sso.deny
			agent.join agent.leave agent.force-leave alert.configure alert.test
			backup.configure backup.disable backup.resume backup.create backup.verify backup.compare backup.cancel
			backup.lost-nodes
			ingress.config.put ingress.config.delete ingress.entrypoint.set ingress.entrypoint.delete
			ingress.take-ports
			ingress.prefix.set ingress.prefix.delete namespace.put namespace.delete quota.put quota.delete
			node-pool.put node-pool.delete client.metadata.apply node.eligibility node.drain node.lost node.remove
			node.relay operator.certificate.add operator.certificate.remove operator.network.set operator.scheduler.set
			operator.raft.remove-peer operator.raft.transfer-leadership operator.raft.wanted-servers
			operator.evictions.allow operator.recover operator.snapshot.restore operator.recovery-code.rotate
			operator.secure operator.keys.rotate operator.keyring.rotate operator.logs.set system.gc
			upgrade.plan upgrade.upload upgrade.start upgrade.finalize upgrade.rollback
			region.rename region.pair region.unpair stack.follow stack.unfollow stack.webhook.secret`,
	}
}

// admissionOf returns how a route is admitted, and an error for a write route that does not declare it.
func admissionOf(r *api.Route) (admission, error) {
	isRead := r.Method == http.MethodGet && !r.Write
	if isRead || r.Capability.OfAgents() {
		return admitExisting, nil
	}

	for kind, names := range admissions() {
		if slices.Contains(strings.Fields(names), r.Name) {
			return kind, nil
		}
	}
	return 0, fmt.Errorf("route %s does not declare how it is admitted", r.Name)
}

// admit is the check that every command of a request passes before it enters the log.
func (c *call) admit(cmd state.Command) error {
	needed := c.rt.admission
	switch cmd.(type) {
	case state.RegisterJob, state.ApplyJobs, state.RevertStack, state.DispatchJob, state.RunAgain, state.StartExecJob:
		needed = admitJobs
	case state.CreateVolume, state.MoveVolume, state.UpdateVolume, state.ConvertVolume, state.RequestConversion,
		state.PutCSIVolume:
		needed = admitVolumes
	}
	if needed != c.rt.admission {
		return fmt.Errorf("route %s is not admitted to propose %T", c.rt.Name, cmd)
	}

	snap := c.s.b.State.Snapshot()
	if v, nodeID := spaceTaken(snap, cmd); v != nil {
		return snap.CheckVolumeNode(v, nodeID)
	}
	if err := c.admitConfined(snap, cmd); err != nil {
		return err
	}
	if err := c.s.admitPlatforms(snap, cmd); err != nil {
		return err
	}
	if err := errs.First(checkKeepsData(snap, cmd), admitRevertedVolumes(snap, cmd)); err != nil {
		return err
	}
	if err := errs.First(c.admitRevertedImages(snap, cmd), admitGuardedRoutes(snap, cmd)); err != nil {
		return err
	}
	return c.admitJobMemory(snap, cmd)
}

// spaceTaken returns the volume for which a command takes more space and its node, or nil.
func spaceTaken(snap *state.Snapshot, cmd state.Command) (v *state.Volume, nodeID string) {
	switch cmd := cmd.(type) {
	case state.CreateVolume:
		if cmd.Volume.Copy != nil {
			return cmd.Volume, cmd.Volume.Copy.NodeID
		}
	case state.UndeleteVolume:
		if !cmd.Named { // jobs create those, on the nodes that they may use
			return cmd.Settings, cmd.NodeIDs[0]
		}
	case state.MoveVolume:
		if v = snap.Volume(cmd.Name); v != nil && v.NodeID != cmd.To.NodeID {
			return v, cmd.To.NodeID
		}
	case state.ConvertVolume:
		if v = snap.Volume(cmd.Name); v != nil {
			return v, v.NodeID
		}
	case state.UpdateVolume:
		if v = snap.Volume(cmd.Name); v != nil && v.Pool != nil {
			addsReplicas := cmd.Policy != nil && cmd.Policy.Replicas > v.Pool.Policy.Replicas
			if addsReplicas || cmd.CapacityMB > v.Pool.CapacityMB {
				return v, v.NodeID
			}
		}
	}
	return nil, ""
}

// snapshotShare returns the fields of api.VolumeDataRequest that limit the snapshots of a namespace on a node.
func snapshotShare(snap *state.Snapshot, namespace, nodeID string) (limitMB int64, sharedBy string) {
	limitMB, volumes := snap.SnapshotShare(namespace)
	var ids []string
	for _, v := range volumes {
		if v.Pool.Member(nodeID) != nil {
			ids = append(ids, v.Pool.ID)
		}
	}
	return limitMB, strings.Join(ids, " ")
}

// downloadContext returns the context for connecting to the registries that a request names. A worker serves such a
// request only for root, or in an open cluster.
func (c *call) downloadContext() context.Context { return c.confineDownloads(c.ctx, c.opts.namespace) }

// confineDownloads adds the restrictions of a namespace and of the caller to ctx.
func (c *call) confineDownloads(ctx context.Context, namespace string) context.Context {
	if c.s.b.State == nil {
		return ctx
	}
	snap := c.s.b.State.Snapshot()
	if !snap.ConfinesDownloads(namespace) && !c.grant.Confined(api.CapSubmitJob, namespace) {
		return ctx
	}

	guard := &netguard.Guard{Pods: snap.PodRange()}
	for n := range snap.Nodes() {
		for _, addr := range []string{n.HostIP, n.PublicAddress} {
			if ip, err := netip.ParseAddr(addr); err == nil {
				guard.Nodes = append(guard.Nodes, ip)
			}
		}
	}

	guard.CheckPort = func(to netip.AddrPort) error {
		if protectsPort(snap, namespace, int(to.Port())) {
			return netguard.ErrInternal
		}
		return nil
	}
	return netguard.NewContext(ctx, guard)
}

// protectsPort reports whether a host port on any node belongs to a protected allocation of another namespace.
func protectsPort(snap *state.Snapshot, namespace string, port int) bool {
	hasPort := func(p state.AllocPort) bool { return p.HostPort == port }
	hasPolicy := func(j *state.Job) bool {
		return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool { return len(g.AllowFrom()) > 0 })
	}

	for k := range snap.JobsOfAllocs() {
		protected := snap.IsIsolated(k.Namespace) || slices.ContainsFunc(snap.JobVersions(k.Namespace, k.ID), hasPolicy)
		if !protected || k.Namespace == namespace {
			continue
		}
		for a := range snap.AllocsByJob(k.Namespace, k.ID) {
			if !a.TerminalClient() && slices.ContainsFunc(a.Ports, hasPort) {
				return true
			}
		}
	}
	return false
}

// withoutRunFields removes the fields that make a submitted job a run of another one, whose identity its tasks would
// get. A stored run can be submitted unchanged.
func withoutRunFields(snap *state.Snapshot, job *state.Job) (warnings []string) {
	if job.ParentID+job.Payload+job.DispatchIdempotencyToken == "" {
		return nil
	}
	if old := snap.Job(job.Namespace, job.ID); old != nil && old.SpecEqual(job) {
		return nil
	}

	job.ParentID, job.Payload, job.DispatchIdempotencyToken = "", "", ""
	return []string{"ParentID, Payload and DispatchIdempotencyToken are ignored, because only servers set them; " +
		"to start a run, use `drover job dispatch` or `drover job periodic force`"}
}

// checkKeepsData refuses a command that stores a version of a job which would damage or lose data.
func checkKeepsData(snap *state.Snapshot, cmd state.Command) error {
	var change apply.Change
	switch cmd := cmd.(type) {
	case state.RegisterJob:
		change.Scales = cmd.Scales
	case state.ApplyJobs:
		change.Stops = cmd.Stops
	case state.RevertStack:
	default:
		return nil
	}

	for _, a := range storedJobs(snap, cmd) {
		change.Job = a.Job
		if err := apply.CheckKeepsData(snap, change); err != nil {
			return err
		}
	}
	return nil
}
