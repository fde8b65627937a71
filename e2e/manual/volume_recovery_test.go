package manual

const (
	fromBackupSection = "volume-snapshots.md: From a backup"
	adoptSection      = "volume-snapshots.md: From a pool disk, in a new cluster"
	fromDiskSection   = "volume-snapshots.md: From a pool disk, without a cluster"
)

// recoverVolume gets the data of a lost node's volume back from its disk: as an archive, and when the node returns.
func recoverVolume(l *lab, _ section) {
	const hasData = "drover volume export pg | tar -xO pg.nomad.hcl | cmp - pg.nomad.hcl"
	l.values["<volume>"], l.values["<directory>"] = "pg", "/var/lib/drover"
	m := l.form(asService, 4)
	m[0].sh("drover volume create pg --node n4 --capacity 100MiB && tar -c pg.nomad.hcl | drover volume import -y pg")
	m[0].sh("drover job run pg.nomad.hcl")

	m[3].sh("systemctl stop drover")
	m[3].follow(readSection(l.t, fromDiskSection)...)
	m[3].shows("drover volume disk list --json /var/lib/drover", `"Name": "pg"`)
	m[3].copyTo(m[0], "backup.tar.zst")

	m[0].shows("drover node status n4 -t '{{.Status}}'", "disconnected")
	m[0].sh("drover node lost n4")
	m[0].follow(readSection(l.t, fromBackupSection)...)
	m[0].shows("drover volume status pg -t '{{range .Allocations}}{{.ClientStatus}}{{end}}'", "running")
	m[0].sh(hasData)

	m[3].sh("systemctl start drover")
	m[0].sh("drover job stop pg && drover volume delete pg")
	m[0].shows("drover volume list", "No volumes")
	m[0].shows("drover volume orphans", "n4 +primary")
	m[0].follow(readSection(l.t, adoptSection)...)
	m[0].sh(hasData)

	l.check(m[3].Crash())
	m[0].shows("drover node status n4 -t '{{.Status}}'", "down")
	m[0].sh("drover volume delete --force pg && drover volume create pg && drover volume allow-empty pg")
	m[0].sh("drover job run pg.nomad.hcl")
}
