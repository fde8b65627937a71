package manual

import (
	"fmt"
)

const (
	transportSection = "network.md: Traffic between nodes"
	plaintextSection = "network.md: Stop encrypting"
)

// encryption turns encryption off and on again, while every node forwards requests to one allocation.
func encryption(l *lab, s section) {
	m := l.form(inForeground, 3)
	m[0].sh(`sed -i '/network {/a mode = "bridge"' ingress.nomad.hcl`)
	runShop(m[0])
	before := m[0].sh("drover ps -o name shop")
	served := func() {
		for _, node := range m {
			m[0].shows(fmt.Sprintf("curl -m 5 -H 'Host: shop.example.com' http://%s/", node.IP), "")
		}
	}

	m[0].follow(readSection(l.t, transportSection)...)
	m[0].shows("drover operator network get-config | xargs", "Encryption = required")
	m[0].shows("drover health >health && ! grep -i encrypt health", "")
	served()

	m[0].follow(s.find(l.t, "drover operator network set-config --encryption off"))
	m[0].shows("drover health", "(?i)encrypt")
	served()

	m[0].follow(s.find(l.t, "drover operator network set-config --encryption preferred"))
	m[0].shows("drover health >health && ! grep -i encrypt health", "")
	served()
	if after := m[0].sh("drover ps -o name shop"); after != before {
		l.t.Errorf("the allocation %s was replaced by %s", before, after)
	}
}
