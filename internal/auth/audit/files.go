package audit

import (
	"fmt"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// maxPath is the kernel's PATH_MAX. With maxText, a long prefix could hide the name of the file.
const maxPath = 4096

// summariseFile adds the container and the path, if the request is one of cp.
func summariseFile(request any, containerName func(ref string) string, out map[string]string) {
	file, _ := request.(*pb.FileRef)
	if write, ok := request.(*pb.WriteFilesRequest); ok {
		file = write.GetDir()
	}
	if file == nil {
		return
	}
	out["ref"] = fmt.Sprintf("%.*s", maxText, file.GetRef())
	out["path"] = fmt.Sprintf("%.*s", maxPath, file.GetPath())
	if name := containerName(file.GetRef()); name != "" {
		out["container"] = name
	}
}
