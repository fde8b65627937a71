package peers

import (
	"strings"
	"testing"
)

// nomad returns Nomad's command line, with a management token for the API port of the cluster's server.
func (c *cluster) nomad() program {
	return program{name: "nomad", env: []string{"CHECKPOINT_DISABLE=1", "NOMAD_CLI_NO_COLOR=1",
		"NOMAD_CLI_SHOW_HINTS=false", "NOMAD_ADDR=" + c.env["DROVER_ADDR"], "NOMAD_TOKEN=" + c.env["DROVER_TOKEN"],
		"NOMAD_CACERT=" + c.env["SSL_CERT_FILE"]}}
}

// TestNomad runs the everyday commands of Nomad's command line. The operations use the nomad_addr of the worker, and
// everything else the API port of the server.
func TestNomad(t *testing.T) {
	c := newCluster(t, `nomad_addr = ":4650"`)
	nomad := c.nomad()
	viaWorker := nomad.with("NOMAD_ADDR=https://" + c.Nodes[1].IP.String() + ":4650")
	for _, part := range []struct {
		name string
		via  program
		run  func(*testing.T, program)
	}{
		{"versions", nomad, versions}, {"operations", viaWorker, operations}, {"canaries", nomad, canaries},
		{"batch", nomad, batchJobs}, {"variables", nomad, variables}, {"access", nomad, access},
		{"nodes", nomad, nodes}, {"volumes", nomad, hostVolumes}, {"unsupported", nomad, unsupported},
	} {
		t.Run(part.name, func(t *testing.T) {
			t.Parallel()
			part.run(t, part.via)
		})
	}
}

const uuid = `([0-9a-f]{8}-[0-9a-f-]{27})`

// versions deploys a good, a crashing and an unplaceable version.
func versions(t *testing.T, n program) {
	n.run(t, 0, "job validate web.nomad.hcl", "Job validation successful")
	n.run(t, 1, "job validate -var count=-1 web.nomad.hcl", "(?i)count")
	n.run(t, 1, "job plan web.nomad.hcl", `\+ Job: "web"`, `\(2 create\)`, "All tasks successfully allocated")
	n.run(t, 0, "job run -check-index 0 web.nomad.hcl", `Allocation "\w+" created`, "Status += successful")
	n.run(t, 1, "job run -check-index 0 web.nomad.hcl", "modify index")
	n.run(t, 0, "job plan web.nomad.hcl", `\(2 ignore\)`)
	n.run(t, 0, "job run web.nomad.hcl", "Status += successful")
	n.run(t, 0, "job status -evals web", "Status += running", "job-register +complete", "Latest Deployment")
	n.run(t, 0, "job inspect web", `"Stable": true`)
	n.run(t, 0, "job inspect -hcl web", `variable "script"`)

	n.run(t, 1, "job plan -var script=false web.nomad.hcl", "create/destroy update")
	n.run(t, 1, "job run -var script=false web.nomad.hcl", "Status += failed")
	n.run(t, 0, "job history -p web", `Version += 1\s+Stable += false`, `Version += 0\s+Stable += true`)
	n.run(t, 0, "job revert web 0", "Status += successful")

	n.run(t, 1, "job plan -var memory=900000 web.nomad.hcl", "Failed to place all allocations", "memory")
	out := n.run(t, 1, "job run -var memory=900000 web.nomad.hcl", "failed to place", "memory", "Status += failed")
	n.run(t, 0, "eval status "+find(t, out, `Monitoring evaluation "(\w+)"`), "Job ID += web")
	n.run(t, 0, "status "+find(t, out, `Monitoring evaluation "(\w+)"`), "Job ID += web")
	n.run(t, 0, "eval list -job web", "job-register")
	n.run(t, 0, "job deployments web", `(?s)failed.*successful.*failed.*successful`)
	n.run(t, 0, "job revert web 0", "Status += successful")

	n.run(t, 0, "job stop web", `finished with status "complete"`)
	n.run(t, 1, "job plan web.nomad.hcl", `Stop: +"true" => "false"`)
	n.run(t, 0, "job start web", `finished with status "complete"`)
	n.run(t, 0, "job stop -purge web", `finished with status "complete"`)
}

func operations(t *testing.T, n program) {
	n.run(t, 0, "namespace apply -description Shop shop")
	n.run(t, 0, "namespace status shop", "Description += Shop")
	n = n.with("NOMAD_NAMESPACE=shop")
	n.run(t, 0, "job run web.nomad.hcl", "Status += successful")
	n.run(t, 0, "job scale web 3", `finished with status "complete"`)
	n.run(t, 0, "job status web", `app +0 +0 +3 `)
	n.run(t, 0, "job scaling-events web")
	id := find(t, n.run(t, 0, "job allocs -verbose web"), uuid)
	n.run(t, 0, "alloc status -verbose -stats "+id, "Client Status += running", "Deployment Health += healthy")
	n.run(t, 0, "status "+id[:8], "Client Status += running")
	n.run(t, 0, "alloc logs "+id, "started")
	n.run(t, 0, "alloc fs "+id, "main/")
	n.run(t, 0, "alloc fs "+id+" main/local/greeting", "hello")
	n.run(t, 0, "alloc fs -stat "+id+" main/local/greeting", "greeting")
	n.run(t, 0, "alloc fs -tail -n 1 "+id+" main/local/greeting", "hello")
	n.run(t, 0, "alloc exec -i=false "+id+" /bin/echo inside", "inside")
	n.run(t, 0, "alloc restart "+id)
	n.run(t, 0, "alloc stop "+id, `finished with status "complete"`)
	n.await(t, "job status web", `app +0 +0 +3 `)
	n.run(t, 0, "job restart -yes -on-error fail web", "Job restarted successfully")
	n.run(t, 0, "job restart -yes -on-error fail -reschedule -batch-size 3 web", "Job restarted successfully")
	n.run(t, 0, "job eval web", `finished with status "complete"`)
	n.run(t, 0, "job tag apply -name good web")
	n.run(t, 0, "operator api '/v1/event/stream?namespace=shop&topic=Deployment&topic=Evaluation:web"+
		"&follow=false'", `"DeploymentStatusUpdate".*"Status":"successful"`, `"EvaluationUpdated"`)
	n.run(t, 0, "job stop -purge web")
}

func canaries(t *testing.T, n program) {
	n.run(t, 0, "namespace apply canaries")
	n = n.with("NOMAD_NAMESPACE=canaries")
	n.run(t, 0, "job run -var canary=1 web.nomad.hcl", "Status += successful")
	n.run(t, 0, "job run -detach -var canary=1 -var 'script=exec sleep 601' -var deadline=2m web.nomad.hcl")
	out := n.await(t, "job deployments -verbose -latest web", `app +false +2 +1 +1 +1 +0`)
	id := find(t, out, uuid)
	n.run(t, 0, "deployment pause "+id)
	n.run(t, 0, "deployment status "+id, "Status += paused")
	n.run(t, 0, "status "+id, "Status += paused")
	n.run(t, 0, "deployment resume -detach "+id)
	n.run(t, 0, "job promote web", "Status += successful")
	n.run(t, 0, "job run -detach -var canary=1 -var 'script=exec sleep 602' -var deadline=2m web.nomad.hcl")
	id = find(t, n.run(t, 0, "job deployments -verbose -latest web"), uuid)
	n.run(t, 0, "deployment fail "+id, "failed")
	n.run(t, 0, "job stop -purge web")
}

func batchJobs(t *testing.T, n program) {
	n.run(t, 0, "job run report.nomad.hcl", "Job registration successful")
	out := n.run(t, 0, "job dispatch -meta day=monday report", `finished with status "complete"`)
	n.await(t, "job status "+find(t, out, `Dispatched Job ID += (\S+)`), "Status += dead")
	n.run(t, 0, "job status report", "Parameterized += true", "report/dispatch-")
	n.run(t, 1, "job dispatch report", "day")
	n.run(t, 0, "job run nightly.nomad.hcl", "next launch")
	n.run(t, 0, "job periodic force nightly", `finished with status "complete"`)
	n.run(t, 0, "job status nightly", "Next Periodic Launch", "nightly/periodic-")
	n.run(t, 2, "job run huge.nomad.hcl", "failed to place 1 allocation", "waiting for additional capacity")
	n.run(t, 0, "job status huge", "Placement Failure", "memory")
	n.run(t, 0, "job stop -yes -purge huge nightly report")
}

func variables(t *testing.T, n program) {
	index := find(t, n.run(t, 0, "var put -out json app/db user=one"), `"ModifyIndex": (\d+)`)
	n.run(t, 1, "var put app/db user=two", "(?i)check-and-set conflict", index)
	n.run(t, 0, "var put -check-index "+index+" app/db user=two")
	n.run(t, 0, "var get -item user app/db", "^two")
	n.run(t, 0, "var list app", "app/db")
	n.run(t, 1, "var purge -check-index "+index+" app/db", "(?i)conflict")
	n.run(t, 0, "var purge app/db")
	n.run(t, 1, "var get app/db", "(?i)not found")
	// While the outer command holds the lock, a write fails. It outlasts the TTL, so it must renew the lock.
	n.run(t, 0, "var lock -ttl 10s -delay 1s app/leader 'sleep 12; nomad var put -force app/leader a=b || echo held'",
		"another client holds its lock", "held")
	n.run(t, 0, "var put -force app/leader a=b")
}

func access(t *testing.T, n program) {
	n.run(t, 0, "acl policy apply -description Readers readers readers.hcl")
	n.run(t, 0, "acl policy info readers", "Readers", "# Jobs can be read")
	n.run(t, 0, "acl policy info viewer", `namespace "\*"`)
	n.run(t, 0, "acl policy list", "readers")
	n.run(t, 1, "acl policy apply broken web.nomad.hcl", "policy")
	role := find(t, n.run(t, 0, "acl role create -name support -policy readers"), `ID += (\S+)`)
	n.run(t, 0, "acl role update -description Support "+role, "Description += Support", "readers")
	n.run(t, 0, "acl role info -by-name support", "readers")
	n.run(t, 0, "acl role list", "support")
	out := n.run(t, 0, "acl token create -name ci -role-name support -ttl 1h -global", "Global += true")
	accessor, secret := find(t, out, `Accessor ID += `+uuid), find(t, out, `Secret ID += `+uuid)
	n.run(t, 0, "acl token update -name ci2 "+accessor, "Name += ci2", "support")
	n.run(t, 0, "acl token info "+accessor, secret)
	n.run(t, 0, "acl token list", "ci2")
	reader := n.with("NOMAD_TOKEN=" + secret)
	reader.run(t, 0, "acl token self", accessor)
	reader.run(t, 0, "job validate web.nomad.hcl", "Job validation successful")
	reader.run(t, 1, "job run nightly.nomad.hcl", "Permission denied")
	n.run(t, 0, "acl token delete "+accessor)
	n.run(t, 0, "acl role delete "+role)
	n.run(t, 0, "acl policy delete readers")
	n.run(t, 0, "namespace apply unused")
	n.run(t, 0, "namespace list", "unused")
	n.run(t, 0, "namespace delete unused")
}

func nodes(t *testing.T, n program) {
	ids := strings.Fields(n.run(t, 0, "node status -quiet"))
	for _, id := range ids {
		n.run(t, 0, "node meta apply -node-id "+id+" rack=r"+id[:4])
		n.run(t, 0, "node meta read -node-id "+id, "rack += r"+id[:4])
		n.await(t, "node status -verbose "+id, "rack += r"+id[:4])
		n.run(t, 0, "node meta apply -node-id "+id+" -unset rack")
		n.await(t, "node status -t '{{len .Meta}}' "+id, "^0")
	}
	n.run(t, 0, "node pool apply pool.hcl")
	n.run(t, 0, "node pool info gpu", "GPU nodes", "spread")
	n.run(t, 0, "node pool delete gpu")
	for _, line := range []string{"node status -stats -self", "server members", "agent-info", "system gc",
		"operator raft list-peers", "operator scheduler get-config", "service list", "deployment list",
		"quota list", "operator metrics"} {
		n.run(t, 0, line)
	}
}

func hostVolumes(t *testing.T, n program) {
	id := find(t, n.run(t, 0, "volume create volume.hcl", "ready"), uuid)
	n.run(t, 0, "volume status -type host", "data")
	n.run(t, 0, "volume status -type host "+id[:8], "State += ready", "Host Path += /")
	n.run(t, 0, "volume delete -type host "+id)
	n.run(t, 1, "volume status -type host "+id)
}

func unsupported(t *testing.T, n program) {
	for _, line := range []string{"acl bootstrap", "acl auth-method list", "acl binding-rule list", "sentinel list",
		"scaling policy list", "recommendation list", "operator autopilot get-config", "operator autopilot health",
		"operator root keyring list", "operator root keyring rotate -now", "operator gossip keyring list",
		"license get", "ui -authenticate -show-url", "system reconcile summaries", "volume claim list"} {
		n.run(t, 1, line, "not supported")
	}
}
