// Command drills injects faults, such as killed processes and network partitions, into simulated clusters and counts
// what was lost. Most faults are injected ten times. It prints one line per fault,
//
//	DRILL {"fault":"leader-kill","driver":"exec","runs":10,"acked":2950,"lost":0,"restarted":0,"seconds_p50":0.9,…}
//
// and exits with an error that lists every violation. Counters that a fault cannot affect are omitted from its line.
// Each drill uses one cluster for all its runs: failed nodes are rebooted, and the cluster must recover before the next
// run.
//
// The "postgres" drill counts only the commits that must survive: all of them across a drain, those before a snapshot
// after its restore, and those before the announced period at a failover. The "postgres-wal" drill injects twenty
// faults, in an order that SEED determines, into a database with two volumes.
//
// The "cluster-upgrade" drill runs `drover upgrade` under load, with a different fault in each run, and
// "cluster-upgrade-single" does so on a single server. Both build other versions from the working directory, which must
// be the repository. Their time is that of a whole run.
//
// The "release-upgrade" drill upgrades a cluster of the latest release, rolls it back, upgrades it again and finalizes,
// all under load. The cluster has jobs from `drover deploy`, Compose and manifests, a replicated database, backups, a
// site behind NAT, and a paired region that stays on the release. A last update converts the Compose project's
// directory. Its time is that of the whole sequence.
// "release-upgrade-single" has one server, so the paired region reaches none while it restarts.
//
// The "limits" drill sends the largest inputs of every write route of users to a server with 512 MiB of memory. Its
// time is the server's CPU time for the slowest one, and "lost" counts the failed writes of another client. Its limit
// is a multiple of the reference workload of internal/testing/speed. INPUTS selects inputs with a regular expression.
//
// The "sites" drill has two clouds and two homes, and a different fault of the network or of a machine in each run.
//
// The "regions" drill pairs two clusters that are 80 ms apart. Its time is the longest interruption of a service that
// fails over, or how long a tunnel outlives the pairing.
//
// The "registry" drill rolls private images out from docker-registry, stops it, crashes the node of a single replica,
// and rolls back. Its time is that from the crash until all allocations serve.
//
// The limit on the slowest recovery grows with the reference workload, up to twofold; "bound_seconds" is the limit
// that applied. Limits on medians check Drover's timers and are fixed, as is the limit of the "regions" drill.
//
// The clusters are secure, except in the "upgrade" drill, which secures its cluster after the upgrade.
//
// Drills run in several concurrent lanes, because most of their time is spent waiting for the cluster to detect a
// failure. Drills that measure the time to a write or to rescheduling share one lane, so that they do not disturb each
// other.
package main
