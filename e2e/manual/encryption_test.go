package manual

import (
	"fmt"

	"github.com/drover-io/drover/internal/testing/need"
)

const (
	transportSection = "network.md: Traffic between nodes"
	plaintextSection = "network.md: Stop encrypting"
)

// encryption requires encryption and then turns it off, while every node forwards requests to one allocation. If the
// kernel lacks WireGuard, the nodes use wireguard-go as the page describes.
func encryption(l *lab, s section) {
	m := l.form(inForeground, 3)
	for _, node := range m {
		if _, err := node.try("grep -q drover1: /proc/net/dev"); err == nil {
			continue
		}
		need.Program(l.t, "wireguard-go")
		node.stopAgent()
		node.sh("wireguard-go drover1")
		node.runAgent("drover up")
		l.healthy(m...)
	}
	m[0].sh(`sed -i '/network {/a mode = "bridge"' ingress.nomad.hcl`)
	runShop(m[0])
	before := m[0].sh("drover ps -o name shop")
	served := func() {
		for _, node := range m {
			m[0].shows(fmt.Sprintf("curl -m 5 -H 'Host: shop.example.com' http://%s/", node.IP), "")
		}
	}

	m[0].follow(readSection(l.t, transportSection)...)
	m[0].shows("drover operator network get-config | xargs", "Encryption = required MTU = 1340")
	m[0].shows("drover health >health && ! grep -i encrypt health", "")
	served()

	m[0].follow(s.find(l.t, "drover operator network set-config --encryption off"))
	m[0].shows("drover health", "(?i)encrypt")
	served()
	if after := m[0].sh("drover ps -o name shop"); after != before {
		l.t.Errorf("the allocation %s was replaced by %s", before, after)
	}
}
