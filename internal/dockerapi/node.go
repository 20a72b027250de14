package dockerapi

func nodeRoutes() []route { return nil }
