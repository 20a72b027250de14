// Creates, scales and removes a service, with the certificate in ./admin. See docs/guides/programs.md.
//
//   node example.js 192.0.2.1:4747,192.0.2.2:4747,192.0.2.3:4747 CLUSTER-ID
const fs = require('fs'), grpc = require('@grpc/grpc-js'), loader = require('@grpc/proto-loader');

// Returns a function that gives a client for a manager that can serve. It stays with one while that does.
function connect(managers, clusterID) {
  const protos = loader.loadSync('swarmnet/v1/control.proto', {includeDirs: ['proto'], keepCase: true});
  const {Control} = grpc.loadPackageDefinition(protos).swarmnet.v1;
  const [ca, key, cert] = ['ca', 'key', 'cert'].map(name => fs.readFileSync(`admin/${name}.pem`));
  const clients = managers.split(',').map(address => new Control(address, grpc.credentials.createSsl(ca, key, cert), {
    'grpc.ssl_target_name_override': `manager.${clusterID}.swarmnet`, // all managers have this name
    'grpc.keepalive_time_ms': 10000, // without pings, a dead manager's stream just stays silent
    'grpc.keepalive_timeout_ms': 5000,
  }));
  return async () => {
    for (let i = 0; i < 2 * clients.length && !await serves(clients[0]); i++) { // an election may outlast a round
      clients.push(clients.shift());
    }
    return clients[0];
  };
}

// Makes gRPC's health check for swarmnet.v1.Control. The encoded messages spare us its package.
function serves(client) {
  const request = Buffer.from('\n\x13swarmnet.v1.Control'), raw = bytes => bytes;
  return new Promise(done => client.makeUnaryRequest('/grpc.health.v1.Health/Check', raw, raw, request,
    {deadline: Date.now() + 2000}, (error, answer) => done(!error && answer.toString() === '\x08\x01')));
}

// Prints the events after a revision. If a manager fails, it continues with another one.
async function follow(cluster, since) {
  for (let request = {since}; ;) {
    try {
      for await (const e of (await cluster()).Events(request)) {
        console.log(e.action, e.kind, e.name);
        request = {since: e.revision, remaining: e.remaining};
      }
    } catch (error) {
      if (error.code !== grpc.status.UNAVAILABLE) throw error;
      await new Promise(done => setTimeout(done, 1000));
    }
  }
}

async function main(cluster) {
  const request = new grpc.Metadata();
  request.set('swarmnet-request-id', require('crypto').randomUUID());
  const call = (method, message) => cluster().then(client => new Promise((done, fail) =>
    client[method](message, request, (error, answer) => error ? fail(error) : done(answer))));

  const network = await call('CreateNetwork', {spec: {name: 'toys'}});
  follow(cluster, network.meta.created);
  let web = await call('CreateService', {spec: {
    name: 'js', replicas: 1, task: {command: ['swarmnet', 'whoami']}, networks: [{network: 'toys'}],
  }});
  web = await call('WaitService', {ref: web.id});
  web.spec.replicas = 3;
  await call('UpdateService', {ref: web.id, spec: web.spec, version: web.meta.updated});
  web = await call('WaitService', {ref: web.id});
  console.log('running:', web.status.running);
  await call('RemoveService', {ref: web.id});
  await call('RemoveNetwork', {ref: network.id});
}

module.exports = {connect, follow};
if (require.main === module) main(connect(...process.argv.slice(2))).then(() => process.exit());
