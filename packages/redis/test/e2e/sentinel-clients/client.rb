# ruby client.rb PORT…: see clients.test.ts.
require 'redis'

$stdout.sync = true
sentinels = ARGV.map { |port| { host: '127.0.0.1', port: port.to_i } }
client = Redis.new(url: 'redis://mymaster', sentinels: sentinels, role: :master, timeout: 1)
loop do
  begin
    client.incr('redis-rb')
    puts 'written'
  rescue Redis::BaseError => e
    warn e.inspect
  end
  sleep 0.1
end
