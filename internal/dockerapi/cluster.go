package dockerapi

import "net/http"

func clusterRoutes() []route {
	return []route{
		{"GET /_ping", (*call).ping},
	}
}

func (c *call) ping() error {
	c.Header().Set("Cache-Control", "no-cache, no-store, must-revalidate")
	c.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_ = c.reply(http.StatusOK, nil)
	_, err := c.Write([]byte("OK"))
	return err
}
