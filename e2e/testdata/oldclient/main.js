// The same as main.go, with the protos in the directory that the argument names. Node.js drops unknown fields.
const grpc = require('@grpc/grpc-js'), loader = require('@grpc/proto-loader');
const {promisify} = require('util'), {setTimeout: sleep} = require('timers/promises');

const protos = loader.loadSync('swarmnet/v1/control.proto', {includeDirs: [process.argv[2]], enums: String});
const {Control} = grpc.loadPackageDefinition(protos).swarmnet.v1;
const cluster = new Control('unix:///run/swarmnet/swarmnet.sock', grpc.credentials.createInsecure());
const call = (method, message) => promisify(cluster[method]).call(cluster, message);

async function scale(ref, more) {
  const {id, spec, meta} = await call('GetService', {ref});
  spec.replicas += more;
  await call('UpdateService', {ref, spec, version: meta.updated});
  for (;; await sleep(100)) {
    const {tasks = []} = await call('ListTasks', {service: id});
    const running = tasks.filter(t => t.status?.state === 'TASK_STATE_RUNNING').length;
    if (running === spec.replicas) return running;
  }
}

async function main() {
  const network = await call('CreateNetwork', {spec: {name: 'shop'}});
  const events = cluster.Events({since: network.meta.created});
  await call('CreateService', {spec: {
    name: 'web', replicas: 1, task: {command: ['swarmnet', 'whoami']}, networks: [{network: 'shop'}],
  }});
  for await (const e of events) {
    console.log(e.action, e.kind, e.name);
    if (e.name === 'web') break;
  }
  console.log('running:', await scale('web', 2));
  await scale('newer', 1);
  await call('RemoveService', {ref: 'web'});
  for (;; await sleep(100)) {
    try {
      return await call('RemoveNetwork', {ref: 'shop'});
    } catch (error) {
      if (error.code !== grpc.status.FAILED_PRECONDITION) throw error;
    }
  }
}

main().then(() => process.exit());
