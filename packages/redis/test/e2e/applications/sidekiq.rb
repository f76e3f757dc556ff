# A job that notes its number in a file, outside Redis. Run by itself, this file enqueues a job for each line of its input.
require 'sidekiq'

class Note
  include Sidekiq::Worker

  def perform(number)
    File.write(ENV.fetch('NOTES'), "#{number}\n", mode: 'a')
  end
end

if $PROGRAM_NAME == __FILE__
  $stdin.each_line do |line|
    Note.perform_async(Integer(line))
  rescue Redis::BaseError
    sleep 0.02
    retry
  end
end
