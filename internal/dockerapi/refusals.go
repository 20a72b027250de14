package dockerapi

// refusals are the routes of Docker that swarmnet lacks.
func refusals() []route {
	return []route{{"/", func(c *call) error {
		return lacking("swarmnet does not serve %s %s of Docker's API: see `swarmnet --help`",
			c.req.Method, c.req.URL.Path)
	}}}
}
