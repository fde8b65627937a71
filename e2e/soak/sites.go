package main

import "github.com/drover-io/drover/e2e/testbed"

func (c *cluster) Site(node int) string { return c.bed.Nodes[node].Site.Name }

func (c *cluster) Homes() (nodes []int) {
	for i, n := range c.bed.Nodes {
		if n.Site.Kind == testbed.Home {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

func (c *cluster) ChangePublicAddress(node int) error { return c.bed.Nodes[node].Site.Renumber() }
