// Creates, scales and removes a service, with the certificate in ./admin. See docs/guides/programs.md.
//
//   node example.js 192.0.2.1:4747,192.0.2.2:4747,192.0.2.3:4747 CLUSTER-ID
const fs = require('fs'), grpc = require('@grpc/grpc-js'), loader = require('@grpc/proto-loader');

function connect(managers, clusterID) {
  const protos = loader.loadSync('swarmnet/v1/control.proto', {includeDirs: ['proto'], keepCase: true});
  const {Control} = grpc.loadPackageDefinition(protos).swarmnet.v1;
  const [ca, key, cert] = ['ca', 'key', 'cert'].map(name => fs.readFileSync(`admin/${name}.pem`));
  return new Control(`ipv4:${managers}`, grpc.credentials.createSsl(ca, key, cert), {
    'grpc.ssl_target_name_override': `manager.${clusterID}.swarmnet`, // all managers have this name
    'grpc.keepalive_time_ms': 10000, // without pings, a dead manager's stream just stays silent
    'grpc.keepalive_timeout_ms': 5000,
  });
}

// Prints the events after a revision. If a manager fails, it continues with another one.
async function follow(cluster, since) {
  for (let request = {since}; ;) {
    try {
      for await (const e of cluster.Events(request)) {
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
  const call = (method, message) => new Promise((done, fail) =>
    cluster[method](message, request, (error, answer) => error ? fail(error) : done(answer)));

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
